package forge

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// gitlabJob is a job of a pipeline, or a commit status.
type gitlabJob struct {
	ID                int64
	Name, Status, Ref string
	Link              string `json:"target_url"`
	MayFail           bool   `json:"allow_failure"`
	Pipeline          int64  `json:"pipeline_id"`
}

var mergeTrainRef = regexp.MustCompile(`^refs/merge-requests/\d+/train$`)

// listChecks reads the jobs of all pipelines of a commit. A job replaces that of an earlier pipeline. But a child
// pipeline runs beside its parent and its siblings, so its jobs replace nothing.
func (g *gitlab) listChecks(ctx context.Context, q checks.Query) (report checks.Report, _ error) {
	jobs, err := allPages(func(page int) (jobs []gitlabJob, _ bool, _ error) {
		path := fmt.Sprintf("/repository/commits/%s/statuses?per_page=100&page=%d", q.Commit, page)
		header, err := g.callProject(ctx, http.MethodGet, path, nil, &jobs)
		return jobs, rest.HasNextPage(header), err
	})
	if err != nil || len(jobs) == 0 {
		return report, err
	}
	children, err := g.listPipelines(ctx, "/pipelines?source=parent_pipeline&sha="+q.Commit+"&")
	for _, j := range jobs {
		job := checks.Job{Name: j.Name, State: checkState(j.Status), MayFail: j.MayFail}
		job.Link = cmp.Or(j.Link, g.webURL+"/-/commit/"+q.Commit+"/pipelines")
		if j.Status == "manual" && j.MayFail { // the pipeline does not wait for it
			job.State = object.CheckSkipped
		}
		run := checks.Run{ID: j.ID, Source: j.Name, Ref: j.Ref, Jobs: []checks.Job{job}}
		if slices.ContainsFunc(children, func(p pipeline) bool { return p.ID == j.Pipeline }) {
			run.Source = fmt.Sprintln(j.Pipeline) + j.Name
		}
		if mergeTrainRef.MatchString(j.Ref) {
			run.Ref = q.Branch.Name
		}
		report.Runs = append(report.Runs, run)
	}
	return report, err
}
