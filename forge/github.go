package forge

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// github is the driver for GitHub.
type github struct{ *apiClient }

// gheSuffix ends the hosts of GitHub Enterprise Cloud with data residency. Like github.com, and unlike GitHub
// Enterprise Server, each has its API on a subdomain.
const gheSuffix = ".ghe.com"

func newGitHub(c *apiClient, host string, parts []string) (driver, error) {
	api := host + "/api/v3"
	site := originOf(host)
	if site.Scheme == "https" && (site.Host == "github.com" || strings.HasSuffix(site.Host, gheSuffix)) {
		api = "https://api." + site.Host
	}
	c.apiURL = api + "/repos" + joinEscaped(parts...)
	return &github{c}, nil
}

// newGitea treats all but the last two parts of the address as the path below which Gitea is installed.
func newGitea(c *apiClient, host string, parts []string) (driver, error) {
	root, name := parts[:len(parts)-2], parts[len(parts)-2:]
	c.apiURL = host + joinEscaped(root...) + "/api/v1/repos" + joinEscaped(name...)
	return &gitea{github{c}}, nil
}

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
		User       struct{ Type string }
		Labels     []struct{ Name string }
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
		var labels []string
		for _, label := range p.Labels {
			labels = append(labels, label.Name)
		}
		pull.classify(p.User.Type == "Bot", labels)
		found = append(found, pull)
	}
	return found, rest.HasNextPage(header), err
}

func (g *github) listComments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	url := fmt.Sprintf("%s/issues/%d/comments?per_page=100&page=%d", g.apiURL, pull, page)
	header, err := g.call(ctx, http.MethodGet, url, nil, &found)
	return found, rest.HasNextPage(header), err
}

func (g *github) createComment(ctx context.Context, pull int, text string) (created comment, err error) {
	url := fmt.Sprintf("%s/issues/%d/comments", g.apiURL, pull)
	_, err = g.call(ctx, http.MethodPost, url, map[string]string{"body": text}, &created)
	return created, err
}

func (g *github) editComment(ctx context.Context, _ int, old comment, text string) error {
	url := fmt.Sprintf("%s/issues/comments/%d", g.apiURL, old.ID)
	_, err := g.call(ctx, http.MethodPatch, url, map[string]string{"body": text}, nil)
	return err
}

func (g *github) setStatus(ctx context.Context, commit string, s Status) error {
	state := string(s.State)
	if s.State == Stopped {
		state = "error" // Gitea also has "warning" and "skipped", but both pass a required check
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
