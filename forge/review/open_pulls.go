package review

import (
	"context"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/forge"
)

// openPulls caches the forge's list of open pull requests. Refs alone do not show whether a pull request is open, or
// which branch it targets.
type openPulls struct {
	list []forge.Pull
	base plumbing.Hash // the branch's head when the list was fetched
	next time.Time     // when the list may be fetched again
	err  error         // of the last fetch
}

// pullsPerPage is how many pull requests one call lists. Longer lists are fetched less often, to average one call per
// poll, because Bitbucket allows a thousand calls an hour.
const pullsPerPage = 50

// listOpen returns the open pull requests, and whether the forge could list them. It does not use the cache after the
// branch has moved, because that usually means that a pull request was merged.
func (r *reviewer) listOpen(ctx context.Context, base plumbing.Hash) (open []forge.Pull, ok bool) {
	if !r.pollRequested && base == r.open.base && time.Now().Before(r.open.next) {
		return r.open.list, true
	}
	r.pollRequested = false
	var found []forge.Pull
	host, err := r.Forge(r.Git.Submodule())
	if err == nil {
		found, err = host.Pulls(ctx)
	}
	if err != nil {
		isRepeat := r.open.err != nil && r.open.err.Error() == err.Error()
		if ctx.Err() == nil && !isRepeat {
			r.Log.Warn("cannot list open pull requests; none will be planned", "err", err)
		}
		r.open = openPulls{err: err}
		return nil, false
	}
	pause := time.Duration(len(found)/pullsPerPage) * r.Git.PollInterval()
	r.open = openPulls{list: found, base: base, next: time.Now().Add(pause)}
	return found, true
}
