package forge

import (
	"context"
	"fmt"
	"net/http"
)

// github is the driver for GitHub, and for Gitea and Forgejo, whose APIs are modelled on GitHub's.
type github struct {
	caller
	repo string // the URL of the repository in the API
	own  traits
	// stopped is this forge's name for the state Stopped.
	stopped string
}

// githubTraits holds GitHub's length limits.
var githubTraits = traits{comment: 65536, title: 140, folds: true}

func newGitHub(c caller, at Address) (driver, error) {
	host, parts, err := at.split()
	api := host + "/api/v3"
	if host == "https://github.com" {
		api = "https://api.github.com"
	}
	own := githubTraits
	own.page, own.link = at.URL, "/pull/%d#issuecomment-%d"
	return &github{
		caller:  c,
		repo:    api + "/repos" + join(parts...),
		own:     own,
		stopped: "error",
	}, err
}

func newGitea(c caller, at Address) (driver, error) {
	host, parts, err := at.split()
	own := githubTraits // Gitea has no limits, but nobody reads longer comments
	own.title = 255
	own.page, own.link = at.URL, "/pulls/%d#issuecomment-%d"
	return &github{
		caller:  c,
		repo:    host + "/api/v1/repos" + join(parts...),
		own:     own,
		stopped: "warning",
	}, err
}

func (g *github) traits() traits { return g.own }

func (g *github) comments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	var answer []struct {
		ID   int64
		Body string
	}
	url := fmt.Sprintf("%s/issues/%d/comments?per_page=100&page=%d", g.repo, pull, page)
	header, err := g.call(ctx, http.MethodGet, url, nil, &answer)
	for _, c := range answer {
		found = append(found, comment{id: c.ID, text: c.Body})
	}
	return found, hasNext(header), err
}

func (g *github) create(ctx context.Context, pull int, text string) (comment, error) {
	var created struct{ ID int64 }
	url := fmt.Sprintf("%s/issues/%d/comments", g.repo, pull)
	_, err := g.call(ctx, http.MethodPost, url, map[string]string{"body": text}, &created)
	return comment{id: created.ID}, err
}

func (g *github) edit(ctx context.Context, _ int, old comment, text string) error {
	url := fmt.Sprintf("%s/issues/comments/%d", g.repo, old.id)
	_, err := g.call(ctx, http.MethodPatch, url, map[string]string{"body": text}, nil)
	return err
}

func (g *github) status(ctx context.Context, commit string, s Status) error {
	state := string(s.State)
	if s.State == Stopped {
		state = g.stopped
	}
	body := map[string]string{
		"state":       state,
		"description": s.Title,
		"context":     s.Context,
	}
	if s.Link != "" {
		body["target_url"] = s.Link
	}
	_, err := g.call(ctx, http.MethodPost, g.repo+"/statuses/"+commit, body, nil)
	return err
}
