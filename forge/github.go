package forge

import (
	"context"
	"fmt"
	"net/http"
)

// github is the driver for GitHub, and for Gitea and Forgejo, whose APIs are modelled on GitHub's.
type github struct {
	apiClient
	apiURL string // the URL of the repository in the API
	caps   capabilities
	// stoppedState is this forge's name for the state Stopped.
	stoppedState string
}

// githubCapabilities holds GitHub's length limits.
var githubCapabilities = capabilities{maxCommentLen: 65536, maxTitleLen: 140, supportsDetails: true}

func newGitHub(c apiClient, addr Address) (driver, error) {
	host, parts, err := addr.split()
	api := host + "/api/v3"
	if host == "https://github.com" {
		api = "https://api.github.com"
	}
	caps := githubCapabilities
	caps.webURL, caps.commentPathFormat = addr.URL, "/pull/%d#issuecomment-%d"
	return &github{
		apiClient:    c,
		apiURL:       api + "/repos" + joinEscaped(parts...),
		caps:         caps,
		stoppedState: "error",
	}, err
}

// newGitea treats all but the last two parts of the address as the path below which Gitea is installed.
func newGitea(c apiClient, addr Address) (driver, error) {
	host, parts, err := addr.split()
	if err != nil {
		return nil, err
	}
	root, name := parts[:len(parts)-2], parts[len(parts)-2:]
	caps := githubCapabilities // Gitea has no limits, but nobody reads longer comments
	caps.maxTitleLen = 255
	caps.webURL, caps.commentPathFormat = addr.URL, "/pulls/%d#issuecomment-%d"
	return &github{
		apiClient:    c,
		apiURL:       host + joinEscaped(root...) + "/api/v1/repos" + joinEscaped(name...),
		caps:         caps,
		stoppedState: "warning",
	}, nil
}

func (g *github) capabilities() capabilities { return g.caps }

// listPulls asks for the largest page size. The parameter is called per_page on GitHub and limit on Gitea.
func (g *github) listPulls(ctx context.Context, page int) (found []Pull, more bool, err error) {
	type pullRef struct {
		Ref  string
		Repo struct{ ID int64 } // null if a fork was deleted
	}
	var result []struct {
		Number     int
		Head, Base pullRef
		Title      string
		Body       string
	}
	url := fmt.Sprintf("%s/pulls?state=open&per_page=100&limit=50&page=%d", g.apiURL, page)
	header, err := g.call(ctx, http.MethodGet, url, nil, &result)
	for _, p := range result {
		pull := Pull{
			Number:      p.Number,
			Target:      p.Base.Ref,
			Title:       p.Title,
			Description: p.Body,
		}
		if p.Head.Repo == p.Base.Repo {
			pull.Branch = p.Head.Ref
		}
		found = append(found, pull)
	}
	return found, hasNextPage(header), err
}

func (g *github) listComments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	var result []struct {
		ID   int64
		Body string
	}
	url := fmt.Sprintf("%s/issues/%d/comments?per_page=100&page=%d", g.apiURL, pull, page)
	header, err := g.call(ctx, http.MethodGet, url, nil, &result)
	for _, c := range result {
		found = append(found, comment{id: c.ID, text: c.Body})
	}
	return found, hasNextPage(header), err
}

func (g *github) createComment(ctx context.Context, pull int, text string) (comment, error) {
	var created struct{ ID int64 }
	url := fmt.Sprintf("%s/issues/%d/comments", g.apiURL, pull)
	_, err := g.call(ctx, http.MethodPost, url, map[string]string{"body": text}, &created)
	return comment{id: created.ID}, err
}

func (g *github) editComment(ctx context.Context, _ int, old comment, text string) error {
	url := fmt.Sprintf("%s/issues/comments/%d", g.apiURL, old.id)
	_, err := g.call(ctx, http.MethodPatch, url, map[string]string{"body": text}, nil)
	return err
}

func (g *github) setStatus(ctx context.Context, commit string, s Status) error {
	state := string(s.State)
	if s.State == Stopped {
		state = g.stoppedState
	}
	body := map[string]string{
		"state":       state,
		"description": s.Title,
		"context":     s.Context,
	}
	if s.Link != "" {
		body["target_url"] = s.Link
	}
	_, err := g.call(ctx, http.MethodPost, g.apiURL+"/statuses/"+commit, body, nil)
	return err
}
