package forge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// gitlab is the driver for GitLab.
type gitlab struct {
	*apiClient
	projectURLs []string // the URLs that the project may have in the API
}

func newGitLab(c *apiClient, host string, parts []string) (driver, error) {
	return &gitlab{apiClient: c, projectURLs: gitlabProjectURLs(host, parts)}, nil
}

// gitlabBot matches the users that GitLab creates for the tokens of projects and groups.
var gitlabBot = regexp.MustCompile(`^(project|group)_\d+_bot`)

func (g *gitlab) listPulls(ctx context.Context, page int) (found []Pull, more bool, err error) {
	var result []struct {
		IID           int
		Title         string
		Description   string
		Labels        []string
		Author        struct{ Username string }
		Source        string `json:"source_branch"`
		Target        string `json:"target_branch"`
		SourceProject int64  `json:"source_project_id"`
		TargetProject int64  `json:"target_project_id"`
	}
	path := fmt.Sprintf("/merge_requests?state=opened&per_page=100&page=%d", page)
	header, err := g.callProject(ctx, http.MethodGet, path, nil, &result)
	if err != nil || len(result) == 0 {
		return nil, false, err
	}
	recent, err := g.listPipelines(ctx, "/pipelines?")
	for _, p := range result {
		pull := Pull{
			Number:      p.IID,
			Target:      p.Target,
			Title:       p.Title,
			Description: p.Description,
		}
		if p.SourceProject == p.TargetProject {
			pull.Branch = p.Source
			pull.Pipeline = newestPipeline(recent, func(p pipeline) bool { return p.belongsTo(pull) }).ID
		}
		pull.classify(gitlabBot.MatchString(p.Author.Username), p.Labels)
		found = append(found, pull)
	}
	return found, rest.HasNextPage(header), err
}

func (g *gitlab) notesPath(pull int) string { return fmt.Sprintf("/merge_requests/%d/notes", pull) }

func (g *gitlab) listComments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	path := fmt.Sprintf("%s?sort=asc&order_by=created_at&per_page=100&page=%d", g.notesPath(pull), page)
	header, err := g.callProject(ctx, http.MethodGet, path, nil, &found)
	return found, rest.HasNextPage(header), err
}

func (g *gitlab) createComment(ctx context.Context, pull int, text string) (created comment, err error) {
	_, err = g.callProject(ctx, http.MethodPost, g.notesPath(pull), map[string]string{"body": text}, &created)
	return created, err
}

func (g *gitlab) editComment(ctx context.Context, pull int, old comment, text string) error {
	path := fmt.Sprintf("%s/%d", g.notesPath(pull), old.ID)
	_, err := g.callProject(ctx, http.MethodPut, path, map[string]string{"body": text}, nil)
	return err
}

var gitlabStates = map[State]string{
	Pending: "pending",
	Success: "success",
	Failure: "failed",
	Stopped: "canceled",
}

// setStatus sets a commit status. GitLab refuses to set a pending commit status to pending again. That error is
// ignored, and the commit status keeps its first title.
func (g *gitlab) setStatus(ctx context.Context, commit string, s Status) error {
	body := map[string]any{
		"state":       gitlabStates[s.State],
		"description": s.Title,
		"name":        s.Context,
	}
	if s.Link != "" {
		body["target_url"] = s.Link
	}
	// GitLab looks for a branch that contains the commit, and finds none if the commit is from a fork. Passing the name
	// of the fork's branch would attach the commit status to this project's branch of the same name.
	if s.Pull.Number > 0 && s.Pull.Branch == "" {
		body["ref"] = mergeRequestRef(s.Pull, "head")
	}
	gate, err := g.gatingPipeline(ctx, commit, s.Pull)
	if err != nil {
		return err
	}
	if gate.ID != 0 {
		commit = gate.Commit
		body["pipeline_id"], body["ref"] = gate.ID, gate.Ref
	}
	_, err = g.callProject(ctx, http.MethodPost, "/statuses/"+commit, body, nil)
	var rejected *rest.RejectedError
	if errors.As(err, &rejected) && s.State == Pending && strings.Contains(rejected.Text, "Cannot transition status") {
		return nil
	}
	return err
}
