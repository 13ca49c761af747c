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

// refusals counts the refusals of each user in the current period. All callers without credentials count as the user
// "". The zero value is ready to use.
type refusals struct {
	mu     sync.Mutex
	byUser map[string]int // guarded by mu
}

// admit counts a refusal, and reports whether it is within the user's allowance.
func (r *refusals) admit(user string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byUser == nil {
		r.byUser = map[string]int{}
	}
	if r.byUser[user] == 0 && len(r.byUser) >= maxUsers {
		user = otherUsers
	}
	r.byUser[user]++
	return r.byUser[user] <= refusalsEach
}

// renew starts a new period. It returns an entry for each user who exceeded the allowance in the last one.
func (r *refusals) renew() (summaries []Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, user := range slices.Sorted(maps.Keys(r.byUser)) {
		if skipped := r.byUser[user] - refusalsEach; skipped > 0 {
			summaries = append(summaries, Entry{Topic: Refused, User: user, Skipped: skipped})
		}
	}
	r.byUser = nil
	return summaries
}
