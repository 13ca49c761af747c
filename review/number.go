package review

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
)

// openPulls caches the open pull requests of a forge that keeps no Git references for them.
type openPulls struct {
	list      []forge.Pull
	next      time.Time // when they may be listed again
	lastError string    // the error of the last attempt to list them; "" if it succeeded
}

// pullsAtOnce is how many pull requests one call lists. Longer lists are fetched less often, to average one call per
// poll, because Bitbucket allows a thousand calls an hour.
const pullsAtOnce = 50

func isBranch(pull gitsync.Pull) bool { return strings.HasPrefix(pull.Ref, "refs/heads/") }

// number sets each branch's pull request number, for forges that keep no Git references for pull requests. While the
// forge is unreachable, it uses the cached list.
func (r *reviewer) number(ctx context.Context, into string, pulls []gitsync.Pull) {
	if !slices.ContainsFunc(pulls, isBranch) {
		return
	}
	if r.asked || !time.Now().Before(r.open.next) {
		r.list(ctx, into)
	}
	r.asked = false
	for i := range pulls {
		if !isBranch(pulls[i]) {
			continue
		}
		branch := strings.TrimPrefix(pulls[i].Ref, "refs/heads/")
		for _, open := range r.open.list {
			if open.Branch == branch {
				pulls[i].Number = open.Number
			}
		}
	}
}

// list asks the forge for its open pull requests.
func (r *reviewer) list(ctx context.Context, into string) {
	var found []forge.Pull
	host, err := r.Forge()
	if err == nil {
		found, err = host.Pulls(ctx, into)
	}
	if err != nil {
		if text := err.Error(); ctx.Err() == nil && text != r.open.lastError {
			r.open.lastError = text
			r.Log.Warn("the open pull requests cannot be listed, so new ones get no comment", "err", err)
		}
		return
	}
	pause := time.Duration(len(found)/pullsAtOnce) * cmp.Or(r.Git.Poll, gitsync.DefaultPoll)
	r.open = openPulls{list: found, next: time.Now().Add(pause)}
}
