package forge

import (
	"context"
	"fmt"
	"net/http"
)

// pipeline is a pipeline of GitLab. GitLab has no required checks: a commit status is a job in a pipeline, and only one
// pipeline decides whether a merge request can be merged.
type pipeline struct {
	ID     int64
	Commit string `json:"sha"`
	Ref    string
}

func mergeRequestRef(pull Pull, name string) string {
	return fmt.Sprintf("refs/merge-requests/%d/%s", pull.Number, name)
}

// isMergedResults reports whether a pipeline runs on a commit that GitLab has created by merging a merge request.
func (p pipeline) isMergedResults(pull Pull) bool { return p.Ref == mergeRequestRef(pull, "merge") }

// isDetached reports whether a pipeline is a merge request pipeline that runs on the source branch's commit.
func (p pipeline) isDetached(pull Pull) bool { return p.Ref == mergeRequestRef(pull, "head") }

func (p pipeline) belongsTo(pull Pull) bool {
	return p.Ref == pull.Branch || p.isDetached(pull) || p.isMergedResults(pull)
}

// newestPipeline returns the newest pipeline that matches, or the zero value.
func newestPipeline(all []pipeline, matches func(pipeline) bool) (newest pipeline) {
	for _, p := range all {
		if p.ID > newest.ID && matches(p) {
			newest = p
		}
	}
	return newest
}

// gatingPipeline returns the pipeline that decides whether a merge request at a commit can be merged. Like GitLab, it
// prefers merge request pipelines to those of the branch. It returns the zero value if there is none, and for a fork,
// whose pipelines are in a project that the token cannot write to.
//
// Left to itself, GitLab would put the commit status of a merge request with merged results into a new pipeline of the
// branch. That pipeline could then take the place of one that has failed.
func (g *gitlab) gatingPipeline(ctx context.Context, commit string, pull Pull) (pipeline, error) {
	if pull.Branch == "" {
		return pipeline{}, nil
	}
	all, err := g.listPipelines(ctx, fmt.Sprintf("/merge_requests/%d/pipelines?", pull.Number))
	own := newestPipeline(all, func(p pipeline) bool {
		return p.isMergedResults(pull) || p.isDetached(pull) && p.Commit == commit
	})
	if own.ID != 0 {
		return own, err
	}
	return newestPipeline(all, func(p pipeline) bool { return p.Ref == pull.Branch && p.Commit == commit }), err
}

// listPipelines returns the first page of a list of pipelines, which has the newest. A project that has turned off
// CI/CD denies the call, and has none. path must end in ? or &.
func (g *gitlab) listPipelines(ctx context.Context, path string) (found []pipeline, err error) {
	_, err = g.callProject(ctx, http.MethodGet, path+"per_page=100", nil, &found)
	if isForbidden(err) {
		return nil, nil
	}
	return found, err
}
