package forge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxConcurrentJobLists lets a commit with dozens of workflows be read within one poll.
const maxConcurrentJobLists = 4

// commitStatus is one of GitHub or Gitea. They name its state differently.
type commitStatus struct {
	ID                   int64
	Context, Description string
	State, Status        string
	Link                 string `json:"target_url"`
}

// githubRun is a workflow run, a job, a step or a check run.
type githubRun struct {
	ID         int64
	Name       string
	Status     string
	Conclusion string
	Link       string `json:"html_url"`

	Workflow int64  `json:"workflow_id"` // of a workflow run
	Branch   string `json:"head_branch"` // of a workflow run
	Event    string // of a workflow run

	Steps []githubRun           // of a job
	App   struct{ Slug string } // of a check run
}

func (r githubRun) job() checks.Job {
	if r.Status != "completed" {
		r.Conclusion = ""
	}
	return checks.Job{Name: r.Name, State: checkState(r.Conclusion), Link: r.Link}
}

// awaitsCluster reports whether a step is running `mainstay wait`. GitHub names a step after its command, unless the
// workflow gives it a name.
func (r githubRun) awaitsCluster() bool {
	return r.Status == "in_progress" && strings.Contains(r.Name, "mainstay wait")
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
		return items, rest.HasNextPage(header), err
	})
}

// listChecks reads commit statuses, workflows with their jobs, and the check runs of other apps. A fine-grained token
// may lack the permission for workflows, and cannot have that for check runs.
func (g *github) listChecks(ctx context.Context, q checks.Query) (report checks.Report, _ error) {
	statuses, err := githubList[commitStatus](ctx, g, "/commits/"+q.Commit+"/status?", "statuses")
	if err != nil {
		return report, err
	}
	var denied []string
	report.Runs, report.Deployed, err = g.listWorkflows(ctx, q)
	if isForbidden(err) {
		denied = append(denied, "workflows, which needs the permission Actions: read")
	} else if err != nil {
		return report, err
	}
	others, err := githubList[githubRun](ctx, g, "/commits/"+q.Commit+"/check-runs?", "check_runs")
	if isForbidden(err) {
		denied, err = append(denied, "the check runs of other apps, which needs a classic token"), nil
	}
	report.Denied = strings.Join(denied, ", nor ")
	for _, s := range statuses {
		job := checks.Job{Name: s.Context, State: checkState(s.State), Link: s.Link}
		report.Runs = append(report.Runs, checks.Run{Source: "status " + s.Context, Jobs: []checks.Job{job}})
	}
	for _, other := range others {
		if other.App.Slug != "github-actions" { // those are the jobs of all branches
			source := fmt.Sprint("app ", other.App.Slug, " ", other.Name)
			report.Runs = append(report.Runs, checks.Run{ID: other.ID, Source: source, Jobs: []checks.Job{other.job()}})
		}
	}
	return report, err
}

// listWorkflows returns the workflow runs of the commit, and those of the deployed commit that checks.Report needs.
func (g *github) listWorkflows(ctx context.Context, q checks.Query) (runs, deployed []checks.Run, err error) {
	runs, err = g.listRuns(ctx, q.Commit, q.Branch, func(checks.Run) bool { return true })
	unfinished := map[string]bool{}
	for _, run := range q.Branch.Counted(runs) {
		if run.State == object.CheckPending {
			unfinished[run.Source] = true
		}
	}
	if err == nil && len(unfinished) > 0 && q.Branch.Deployed != "" {
		isNeeded := func(r checks.Run) bool { return unfinished[r.Source] }
		deployed, err = g.listRuns(ctx, q.Branch.Deployed, q.Branch, isNeeded)
	}
	return runs, deployed, err
}

// listRuns returns the workflow runs of a commit. It reads the jobs of the runs that count and are needed.
func (g *github) listRuns(
	ctx context.Context, commit string, branch checks.Branch, isNeeded func(checks.Run) bool,
) (runs []checks.Run, _ error) {
	listed, err := githubList[githubRun](ctx, g, "/actions/runs?head_sha="+commit+"&", "workflow_runs")
	if err != nil {
		return nil, err
	}
	for _, r := range listed {
		runs = append(runs, r.workflowRun(branch.Name))
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentJobLists)
	counted := branch.Counted(runs)
	for i, run := range runs {
		if isNeeded(run) && slices.ContainsFunc(counted, func(r checks.Run) bool { return r.ID == run.ID }) {
			group.Go(func() error { return g.readJobs(ctx, &runs[i]) })
		}
	}
	err = group.Wait()
	return runs, err
}

func (r githubRun) workflowRun(branch string) checks.Run {
	run := checks.Run{
		ID:        r.ID,
		Source:    fmt.Sprint("workflow ", r.Workflow, " ", r.Event),
		Workflow:  r.Name,
		Ref:       r.Branch,
		State:     r.job().State,
		Link:      r.Link,
		IsForPush: r.Event == "push" || r.Event == "merge_group",
	}
	switch {
	case strings.HasPrefix(r.Event, "pull_request"): // a fork's branch can have the name of ours
		run.Ref = pullRequestRef
	case r.Event == "merge_group" && strings.HasPrefix(r.Branch, "gh-readonly-queue/"+branch+"/"):
		run.Ref = branch
	}
	return run
}

func (g *github) readJobs(ctx context.Context, run *checks.Run) error {
	jobs, err := githubList[githubRun](ctx, g, fmt.Sprintf("/actions/runs/%d/jobs?", run.ID), "jobs")
	for _, job := range jobs {
		run.Jobs = append(run.Jobs, job.job())
		run.AwaitsCluster = run.AwaitsCluster || slices.ContainsFunc(job.Steps, githubRun.awaitsCluster)
	}
	return err
}
