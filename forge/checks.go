package forge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// checkLister is a driver that can read the results of CI.
type checkLister interface {
	listChecks(ctx context.Context, commit string, names []string) ([]checks.Check, error)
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
	return func(ctx context.Context, commit string, names []string) ([]checks.Check, error) {
		found, err := lister.listChecks(ctx, commit, names)
		return found, host.wrapError("list the checks", err)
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

func newCheck(name, state, link string) checks.Check {
	return checks.Check{Name: name, State: cmp.Or(checkStates[state], object.CheckPending), Link: link}
}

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

// listChecks reads the jobs of all pipelines of a commit. Of several with one name, the newest counts.
func (g *gitlab) listChecks(ctx context.Context, commit string, _ []string) (found []checks.Check, _ error) {
	type job struct {
		ID           int64
		Name, Status string
		Link         string `json:"target_url"`
	}
	jobs, err := allPages(func(page int) (jobs []job, _ bool, _ error) {
		path := fmt.Sprintf("/repository/commits/%s/statuses?per_page=100&page=%d", commit, page)
		header, err := g.callProject(ctx, http.MethodGet, path, nil, &jobs)
		return jobs, hasNextPage(header), err
	})
	slices.SortFunc(jobs, func(a, b job) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(b.ID, a.ID)) })
	for _, j := range slices.CompactFunc(jobs, func(a, b job) bool { return a.Name == b.Name }) {
		found = append(found, newCheck(j.Name, j.Status, cmp.Or(j.Link, g.webURL+"/-/commit/"+commit+"/pipelines")))
	}
	return found, err
}

// gitea is the driver for Gitea and Forgejo. It differs from GitHub's only in its checks.
type gitea struct{ github }

// listChecks reads commit statuses. Those of Gitea's own CI are named "WORKFLOW / JOB (EVENT)", with relative links.
func (g *gitea) listChecks(ctx context.Context, commit string, _ []string) (found []checks.Check, _ error) {
	statuses, err := allPages(func(page int) ([]commitStatus, bool, error) {
		var result struct{ Statuses []commitStatus }
		address := fmt.Sprintf("%s/commits/%s/status?limit=50&page=%d", g.apiURL, commit, page)
		_, err := g.call(ctx, http.MethodGet, address, nil, &result)
		return result.Statuses, len(result.Statuses) > 0, err // not every version announces further pages
	})
	for _, s := range statuses {
		check := newCheck(s.Context, s.Status, s.Link)
		if workflow, job, ok := strings.Cut(s.Context, " / "); ok {
			check.Workflow, check.Name = workflow, job
		}
		if s.Description == "Has been skipped" { // some versions call that a success
			check.State = object.CheckSkipped
		}
		if site := originOf(g.webURL); strings.HasPrefix(s.Link, "/") {
			check.Link = site.Scheme + "://" + site.Host + s.Link
		}
		found = append(found, check)
	}
	return found, err
}
