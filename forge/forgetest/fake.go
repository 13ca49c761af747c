// Package forgetest provides fake forges for tests: Fake in memory, and Site over HTTP on loopback.
package forgetest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/forge"
)

// Fake is a forge in memory. The zero value is ready, and it is safe for concurrent use.
type Fake struct {
	Limit int  // what Longest returns; 0 is GitHub's 65536
	Flat  bool // comments cannot fold anything, as on Bitbucket

	pulls    []forge.Pull
	mu       sync.Mutex
	said     Said
	err      error
	changed  chan struct{} // closed at the next call; nil if nobody waits
	attempts int
}

// Said records every comment and status that a Fake has received.
type Said struct {
	Comments map[int]string // the newest text on each pull request
	Edits    map[int]int    // how often each comment was written
	Statuses []Status       // in the order in which they were set
}

// Status is one call of SetStatus.
type Status struct {
	Commit string
	forge.Status
}

// Open sets the list of open pull requests, as on a forge that keeps no Git references for them.
func (f *Fake) Open(pulls ...forge.Pull) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pulls = pulls
}

// Pulls implements forge.Forge.
func (f *Fake) Pulls(context.Context, string) ([]forge.Pull, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pulls, f.err
}

// Comment implements forge.Forge.
func (f *Fake) Comment(_ context.Context, pull int, text string) (link string, err error) {
	return fmt.Sprintf("https://example.com/pull/%d", pull), f.call(func(s *Said) {
		s.Comments[pull] = text
		s.Edits[pull]++
	})
}

// SetStatus implements forge.Forge.
func (f *Fake) SetStatus(_ context.Context, commit string, status forge.Status) error {
	return f.call(func(s *Said) {
		s.Statuses = append(s.Statuses, Status{Commit: commit, Status: status})
	})
}

// Longest implements forge.Forge.
func (f *Fake) Longest() int {
	if f.Limit > 0 {
		return f.Limit
	}
	return 65536
}

// Folds implements forge.Forge.
func (f *Fake) Folds() bool { return !f.Flat }

// Fail makes every later call return err without changing anything. Fail(nil) restores normal operation.
func (f *Fake) Fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// Attempts returns the number of calls so far, including failed ones.
func (f *Fake) Attempts() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.attempts
}

// Said returns a copy of everything received so far.
func (f *Fake) Said() Said {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Said{
		Comments: maps.Clone(f.said.Comments),
		Edits:    maps.Clone(f.said.Edits),
		Statuses: slices.Clone(f.said.Statuses),
	}
}

// Await blocks until enough(f.Said()) is true. It returns an error if ctx ends first.
func (f *Fake) Await(ctx context.Context, enough func(Said) bool) error {
	for {
		next := f.next()
		if enough(f.Said()) {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// next returns a channel that is closed at the next call.
func (f *Fake) next() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.changed
}

func (f *Fake) call(change func(*Said)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.attempts++
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
	if f.err != nil {
		return f.err
	}
	if f.said.Comments == nil {
		f.said.Comments = map[int]string{}
		f.said.Edits = map[int]int{}
	}
	change(&f.said)
	return nil
}
