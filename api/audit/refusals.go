package audit

import (
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// In each refusalPeriod, a user's first refusalsEach refusals are written. One `kubectl get all` causes a dozen.
	refusalPeriod = time.Minute
	refusalsEach  = 30
	// maxUsers limits how many users are told apart in a period. Further ones share the allowance of otherUsers.
	maxUsers   = 256
	otherUsers = "(other users)"
)

// refusals counts the refusals of each user in the current period, apart for each topic that they are about. So
// everyday refusals cannot hide a refused shell. All unknown callers count as the user "". The zero value is ready to
// use.
type refusals struct {
	mu     sync.Mutex
	counts map[Topic]map[string]int // by topic and user; guarded by mu
}

// admit counts a refusal, and reports whether it is within the user's allowance.
func (r *refusals) admit(about Topic, user string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[Topic]map[string]int{}
	}
	if r.counts[about] == nil {
		r.counts[about] = map[string]int{}
	}
	byUser := r.counts[about]
	if byUser[user] == 0 && len(byUser) >= maxUsers {
		user = otherUsers
	}
	byUser[user]++
	return byUser[user] <= refusalsEach
}

// renew starts a new period. It returns an entry for each allowance that was exceeded in the last one.
func (r *refusals) renew() (summaries []Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, about := range slices.Sorted(maps.Keys(r.counts)) {
		for _, user := range slices.Sorted(maps.Keys(r.counts[about])) {
			if skipped := r.counts[about][user] - refusalsEach; skipped > 0 {
				summaries = append(summaries, Entry{Topic: Refused, About: about, User: user, Skipped: skipped})
			}
		}
	}
	r.counts = nil
	return summaries
}
