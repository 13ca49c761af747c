package forge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
)

// bitbucketServer is the driver for Bitbucket Data Center, which shares little but its name with Bitbucket Cloud.
type bitbucketServer struct {
	caller
	repo string // the URL of the repository in the API
	page string // its URL in a browser
}

// newBitbucketServer accepts a repository's web URL, …/projects/OPS/repos/deploy, or its clone URL, …/scm/ops/deploy. A
// clone URL for SSH has no "scm".
func newBitbucketServer(c caller, at Address) (driver, error) {
	host, parts, err := at.split()
	if err != nil {
		return nil, err
	}
	above := parts[:len(parts)-2]
	project, name := parts[len(parts)-2], parts[len(parts)-1]
	if i := slices.Index(parts, "repos"); i >= 2 && len(parts) > i+1 {
		above = parts[:i-2]
		project, name = parts[i-1], parts[i+1]
	}
	if n := len(above); n > 0 && above[n-1] == "scm" {
		above = above[:n-1]
	}
	root := host + join(above...)
	path := join("projects", project, "repos", name)
	return &bitbucketServer{caller: c, repo: root + "/rest/api/latest" + path, page: root + path}, nil
}

func (b *bitbucketServer) traits() traits {
	t := bitbucketTraits
	t.newestFirst = true
	t.page, t.link = b.page, "/pull-requests/%d/overview?commentId=%d"
	return t
}

func (b *bitbucketServer) pull(pull int) string {
	return fmt.Sprintf("%s/pull-requests/%d", b.repo, pull)
}

// comments reads the activities of a pull request, newest first, because the API has no separate list of comments.
func (b *bitbucketServer) comments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	var answer struct {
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
	const size = 100
	url := fmt.Sprintf("%s/activities?limit=%d&start=%d", b.pull(pull), size, (page-1)*size)
	_, err = b.call(ctx, http.MethodGet, url, nil, &answer)
	for _, a := range answer.Values {
		if a.Action == "COMMENTED" && a.CommentAction == "ADDED" {
			found = append(found, comment{id: a.Comment.ID, version: a.Comment.Version, text: a.Comment.Text})
		}
	}
	return found, err == nil && !answer.IsLastPage, err
}

func (b *bitbucketServer) create(ctx context.Context, pull int, text string) (comment, error) {
	var created struct{ ID int64 }
	_, err := b.call(ctx, http.MethodPost, b.pull(pull)+"/comments", map[string]string{"text": text}, &created)
	return comment{id: created.ID}, err
}

func (b *bitbucketServer) edit(ctx context.Context, pull int, old comment, text string) error {
	url := fmt.Sprintf("%s/comments/%d", b.pull(pull), old.id)
	_, err := b.call(ctx, http.MethodPut, url, map[string]any{"text": text, "version": old.version}, nil)
	return err
}

func (b *bitbucketServer) status(ctx context.Context, commit string, s Status) error {
	page := b.page + "/commits/" + commit
	body := build(s, page)
	if s.State == Stopped {
		body["state"] = "CANCELLED"
	}
	_, err := b.call(ctx, http.MethodPost, b.repo+"/commits/"+commit+"/builds", body, nil)
	return err
}
