package submodules

import (
	"sync"
	"time"
)

// Line keeps a repository that pushes all the time from delaying the others without limit. The zero value is ready,
// and it is safe for concurrent use.
type Line struct {
	mu      sync.Mutex
	waiting map[string]place // by submodule; guarded by mu
}

type place struct{ since, expires time.Time }

// Join records that a repository waits. It loses its place unless it joins again within a time.
func (l *Line) Join(submodule string, now time.Time, within time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting == nil {
		l.waiting = map[string]place{}
	}
	l.waiting[submodule] = place{since: l.since(submodule, now), expires: now.Add(within)}
}

// Leave records that a repository has had its turn.
func (l *Line) Leave(submodule string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, submodule)
}

// Ahead returns a repository that has waited longer than limit, and longer than this one.
func (l *Line) Ahead(submodule string, now time.Time, limit time.Duration) (other string, exists bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	earliest := l.since(submodule, now)
	for name := range l.waiting {
		if since := l.since(name, now); now.Sub(since) > limit && since.Before(earliest) {
			other, exists, earliest = name, true, since
		}
	}
	return other, exists
}

// since returns now for a repository that does not wait. The caller holds mu.
func (l *Line) since(submodule string, now time.Time) time.Time {
	if p := l.waiting[submodule]; now.Before(p.expires) {
		return p.since
	}
	return now
}
