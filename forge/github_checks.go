package forge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
)

// commitStatus is one of GitHub or Gitea. They name its state differently.
type commitStatus struct {
	Context, Description string
	State, Status        string
	Link                 string `json:"target_url"`
}

// githubRun is a workflow run, a job or a check run.
type githubRun struct {
	ID         int64
	Name       string
	Status     string
	Conclusion string
	Link       string `json:"html_url"`
	Workflow   int64  `json:"workflow_id"`
	Event      string
}

func checksOf(runs []githubRun) (found []checks.Check) {
	for _, run := range runs {
		if run.Status != "completed" {
			run.Conclusion = ""
		}
		found = append(found, newCheck(run.Name, run.Conclusion, run.Link))
	}
	return found
}

// githubList returns the list under a key of the responses. path must end in ? or &.
func githubList[T any](ctx context.Context, g *github, path, key string) ([]T, error) {
	return allPages(func(page int) (items []T, _ bool, _ error) {
		var result map[string]json.RawMessage
		address := fmt.Sprintf("%s%sper_page=100&page=%d", g.apiURL, path, page)
		header, err := g.call(ctx, http.MethodGet, address, nil, &result)
		if err == nil {
			err = json.Unmarshal(result[key], &items)
		}
		return items, hasNextPage(header), err
	})
}

// listChecks reads commit statuses, workflows, their jobs, and other apps' check runs, until it has found all names.
// Check runs come last, because a fine-grained token may not read them.
func (g *github) listChecks(ctx context.Context, commit string, names []string) (found []checks.Check, _ error) {
	statuses, err := githubList[commitStatus](ctx, g, "/commits/"+commit+"/status?", "statuses")
	for _, s := range statuses {
		found = append(found, newCheck(s.Context, s.State, s.Link))
	}
	if err != nil || checks.Covers(found, names) {
		return found, err
	}
	runs, err := g.listWorkflowRuns(ctx, commit)
	found = append(found, checksOf(runs)...)
	if err != nil || checks.Covers(found, names) {
		return found, err
	}
	for _, run := range runs {
		jobs, err := githubList[githubRun](ctx, g, fmt.Sprintf("/actions/runs/%d/jobs?", run.ID), "jobs")
		if err != nil {
			return nil, err
		}
		found = append(found, checksOf(jobs)...)
	}
	if checks.Covers(found, names) {
		return found, nil
	}
	others, err := githubList[githubRun](ctx, g, "/commits/"+commit+"/check-runs?", "check_runs")
	if rejected, ok := errors.AsType[*rest.RejectedError](err); ok && rejected.Status == http.StatusForbidden {
		return found, nil
	}
	return append(found, checksOf(others)...), err
}

// listWorkflowRuns returns the newest run of each workflow for each event.
func (g *github) listWorkflowRuns(ctx context.Context, commit string) ([]githubRun, error) {
	runs, err := githubList[githubRun](ctx, g, "/actions/runs?head_sha="+commit+"&", "workflow_runs")
	bySource := func(a, b githubRun) int {
		return cmp.Or(cmp.Compare(a.Workflow, b.Workflow), cmp.Compare(a.Event, b.Event))
	}
	slices.SortFunc(runs, func(a, b githubRun) int { return cmp.Or(bySource(a, b), cmp.Compare(b.ID, a.ID)) })
	return slices.CompactFunc(runs, func(a, b githubRun) bool { return bySource(a, b) == 0 }), err
}
