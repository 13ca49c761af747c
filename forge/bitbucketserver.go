package forge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
)

// bitbucketServer is the driver for Bitbucket Data Center, which shares little but its name with Bitbucket Cloud.
type bitbucketServer struct{ *apiClient }

// newBitbucketServer accepts a repository's web URL, …/projects/OPS/repos/deploy, or its clone URL, …/scm/ops/deploy. A
// clone URL for SSH has no "scm".
func newBitbucketServer(c *apiClient, host string, parts []string) (driver, error) {
	prefix := parts[:len(parts)-2]
	project, name := parts[len(parts)-2], parts[len(parts)-1]
	if i := slices.Index(parts, "repos"); i >= 2 && len(parts) > i+1 {
		prefix = parts[:i-2]
		project, name = parts[i-1], parts[i+1]
	}
	if n := len(prefix); n > 0 && prefix[n-1] == "scm" {
		prefix = prefix[:n-1]
	}
	root := host + joinEscaped(prefix...)
	path := joinEscaped("projects", project, "repos", name)
	c.apiURL, c.webURL = root+"/rest/api/latest"+path, root+path
	c.noDetails, c.newestFirst = true, true
	return &bitbucketServer{c}, nil
}

func (b *bitbucketServer) pullURL(pull int) string {
	return fmt.Sprintf("%s/pull-requests/%d", b.apiURL, pull)
}

// bitbucketServerPageSize is the page size for lists.
const bitbucketServerPageSize = 100

// pageQuery returns the query for a page of a list.
func (b *bitbucketServer) pageQuery(page int) string {
	return fmt.Sprintf("limit=%d&start=%d", bitbucketServerPageSize, (page-1)*bitbucketServerPageSize)
}

func (b *bitbucketServer) listPulls(ctx context.Context, page int) (found []Pull, more bool, err error) {
	type pullRef struct {
		ID         string // the full name of the branch
		Repository struct{ ID int64 }
	}
	var result struct {
		IsLastPage bool
		Values     []struct {
			ID             int
			FromRef, ToRef pullRef
			Title          string
			Description    string
		}
	}
	_, err = b.call(ctx, http.MethodGet, b.apiURL+"/pull-requests?state=OPEN&"+b.pageQuery(page), nil, &result)
	for _, p := range result.Values {
		pull := Pull{
			Number:      p.ID,
			Target:      branchName(p.ToRef.ID),
			Title:       p.Title,
			Description: p.Description,
		}
		if p.FromRef.Repository == p.ToRef.Repository {
			pull.Branch = branchName(p.FromRef.ID)
		}
		found = append(found, pull)
	}
	return found, err == nil && !result.IsLastPage, err
}

// listComments reads the activities of a pull request, newest first, because the API has no separate list of comments.
func (b *bitbucketServer) listComments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	var result struct {
		IsLastPage bool
		Values     []struct {
			Action        string
			CommentAction string
			Comment       struct {
				ID      int64
				Version int
				Text    string
			}
		}
	}
	_, err = b.call(ctx, http.MethodGet, b.pullURL(pull)+"/activities?"+b.pageQuery(page), nil, &result)
	for _, a := range result.Values {
		if a.Action == "COMMENTED" && a.CommentAction == "ADDED" {
			found = append(found, comment{ID: a.Comment.ID, Body: a.Comment.Text, version: a.Comment.Version})
		}
	}
	return found, err == nil && !result.IsLastPage, err
}

func (b *bitbucketServer) createComment(ctx context.Context, pull int, text string) (created comment, err error) {
	_, err = b.call(ctx, http.MethodPost, b.pullURL(pull)+"/comments", map[string]string{"text": text}, &created)
	return created, err
}

func (b *bitbucketServer) editComment(ctx context.Context, pull int, old comment, text string) error {
	url := fmt.Sprintf("%s/comments/%d", b.pullURL(pull), old.ID)
	_, err := b.call(ctx, http.MethodPut, url, map[string]any{"text": text, "version": old.version}, nil)
	return err
}

func (b *bitbucketServer) setStatus(ctx context.Context, commit string, s Status) error {
	link := b.webURL + "/commits/" + commit
	body := buildStatus(s, link)
	if s.State == Stopped {
		body["state"] = "CANCELLED"
	}
	_, err := b.call(ctx, http.MethodPost, b.apiURL+"/commits/"+commit+"/builds", body, nil)
	return err
}
