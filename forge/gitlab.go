package forge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// gitlab is the driver for GitLab.
type gitlab struct {
	caller
	project string // the URL of the project in the API
	page    string // its URL in a browser
}

func newGitLab(c caller, at Address) (driver, error) {
	host, parts, err := at.split()
	project := url.PathEscape(strings.Join(parts, "/"))
	return &gitlab{caller: c, project: host + "/api/v4/projects/" + project, page: at.URL}, err
}

func (g *gitlab) traits() traits {
	return traits{
		comment: 1_000_000,
		title:   255,
		folds:   true,
		page:    g.page,
		link:    "/-/merge_requests/%d#note_%d",
	}
}

func (g *gitlab) notes(pull int) string {
	return fmt.Sprintf("%s/merge_requests/%d/notes", g.project, pull)
}

func (g *gitlab) comments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	var answer []struct {
		ID   int64
		Body string
	}
	url := fmt.Sprintf("%s?sort=asc&order_by=created_at&per_page=100&page=%d", g.notes(pull), page)
	header, err := g.call(ctx, http.MethodGet, url, nil, &answer)
	for _, c := range answer {
		found = append(found, comment{id: c.ID, text: c.Body})
	}
	return found, hasNext(header), err
}

func (g *gitlab) create(ctx context.Context, pull int, text string) (comment, error) {
	var created struct{ ID int64 }
	_, err := g.call(ctx, http.MethodPost, g.notes(pull), map[string]string{"body": text}, &created)
	return comment{id: created.ID}, err
}

func (g *gitlab) edit(ctx context.Context, pull int, old comment, text string) error {
	url := fmt.Sprintf("%s/%d", g.notes(pull), old.id)
	_, err := g.call(ctx, http.MethodPut, url, map[string]string{"body": text}, nil)
	return err
}

var gitlabStates = map[State]string{
	Pending: "pending",
	Success: "success",
	Failure: "failed",
	Stopped: "canceled",
}

// status sets a check. GitLab refuses to set a pending check to pending again. That error is ignored, and the check
// keeps its first title.
func (g *gitlab) status(ctx context.Context, commit string, s Status) error {
	body := map[string]string{
		"state":       gitlabStates[s.State],
		"description": s.Title,
		"name":        s.Context,
	}
	if s.Link != "" {
		body["target_url"] = s.Link
	}
	_, err := g.call(ctx, http.MethodPost, g.project+"/statuses/"+commit, body, nil)
	var refused *rest.RefusedError
	if errors.As(err, &refused) && s.State == Pending && strings.Contains(refused.Text, "Cannot transition status") {
		return nil
	}
	return err
}
