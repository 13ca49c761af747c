package forge

import (
	"cmp"
	"context"
	"errors"

	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// checkLister is a driver that can read the results of CI.
type checkLister interface {
	listChecks(context.Context, checks.Query) (checks.Report, error)
}

var errNoChecks = errors.New("checks can be read only from GitHub, GitLab, Gitea and Forgejo")

// OpenChecks is a checks.Opener.
func (a *Access) OpenChecks(repo checks.Repository, declared object.ForgeSpec) (checks.Lister, error) {
	host, err := a.open(addressIn(repo.Own, declared, cmp.Or(repo.Location, repo.Own)), "")
	if err != nil {
		return nil, err
	}
	lister, ok := host.driver.(checkLister)
	if !ok {
		return nil, errNoChecks
	}
	host.api.mayUseReserve = true // a fix must get through when everything else has used up the rate limit
	return func(ctx context.Context, q checks.Query) (checks.Report, error) {
		report, err := lister.listChecks(ctx, q)
		return report, host.wrapError(opListChecks, "list the checks", err)
	}, nil
}

// VerifyChecks returns the errors of OpenChecks that do not depend on the servers' flags, for a repository's location.
func VerifyChecks(repo string, declared object.ForgeSpec) error {
	_, err := (&Access{Trusted: declared.URL}).OpenChecks(checks.Repository{Own: repo}, declared)
	return err
}

// checkStates has the words of all Git hosts for a check that has ended. Any other word means that it has not.
var checkStates = map[string]object.CheckState{
	"success":         object.CheckPassed,
	"skipped":         object.CheckSkipped,
	"neutral":         object.CheckSkipped,
	"failure":         object.CheckFailed,
	"failed":          object.CheckFailed,
	"error":           object.CheckFailed,
	"warning":         object.CheckFailed,
	"canceled":        object.CheckFailed,
	"cancelled":       object.CheckFailed,
	"timed_out":       object.CheckFailed,
	"stale":           object.CheckFailed,
	"startup_failure": object.CheckFailed,
}

func checkState(word string) object.CheckState { return cmp.Or(checkStates[word], object.CheckPending) }

// pullRequestRef is the checks.Run.Ref of a run for a pull request, whatever the name of its branch.
const pullRequestRef = "pull requests"

// allPages returns a whole list. A part would not do, since the rest may have a failure.
func allPages[T any](read func(page int) (items []T, more bool, err error)) (all []T, _ error) {
	for page := 1; page <= maxPages; page++ {
		items, more, err := read(page)
		all = append(all, items...)
		if err != nil || !more {
			return all, err
		}
	}
	return nil, errors.New("the list is too long")
}
