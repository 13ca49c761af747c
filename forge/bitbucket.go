package forge

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
)

var bitbucketStates = map[State]string{
	Pending: "INPROGRESS",
	Success: "SUCCESSFUL",
	Failure: "FAILED",
	Stopped: "STOPPED",
}

// buildStatus returns a commit status as a Bitbucket build status. Cloud and Data Center both require a link, so the
// link defaults to the commit's page.
func buildStatus(s Status, commitURL string) map[string]string {
	return map[string]string{
		"key":         buildKey(s.Context),
		"name":        s.Context,
		"state":       bitbucketStates[s.State],
		"description": s.Title,
		"url":         cmp.Or(s.Link, commitURL),
	}
}

// buildKey returns the key of a commit status. Bitbucket Cloud accepts at most 40 characters.
func buildKey(context string) string {
	const limit = 40
	if len(context) <= limit {
		return context
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(context)))[:limit]
}

// bitbucket is the driver for Bitbucket Cloud.
type bitbucket struct{ *apiClient }

func newBitbucket(c *apiClient, host string, parts []string) (driver, error) {
	if host != "https://bitbucket.org" { // otherwise another host's token would be sent to bitbucket.org
		return nil, errors.New("not on bitbucket.org: " +
			"for a self-hosted Bitbucket, set spec.forge.kind to bitbucket-server")
	}
	c.apiURL = "https://api.bitbucket.org/2.0/repositories" + joinEscaped(parts...)
	c.noDetails = true
	return &bitbucket{c}, nil
}

// listPulls uses the largest page size that Bitbucket allows.
func (b *bitbucket) listPulls(ctx context.Context, page int) (found []Pull, more bool, err error) {
	type pullRef struct {
		Branch     struct{ Name string }
		Repository struct {
			FullName string `json:"full_name"`
		}
	}
	var result struct {
		Next   string
		Values []struct {
			ID                  int
			Source, Destination pullRef
			Title               string
			Description         string
		}
	}
	url := fmt.Sprintf("%s/pullrequests?state=OPEN&pagelen=50&page=%d", b.apiURL, page)
	_, err = b.call(ctx, http.MethodGet, url, nil, &result)
	for _, p := range result.Values {
		pull := Pull{
			Number:      p.ID,
			Target:      p.Destination.Branch.Name,
			Title:       p.Title,
			Description: p.Description,
		}
		if p.Source.Repository == p.Destination.Repository {
			pull.Branch = p.Source.Branch.Name
		}
		found = append(found, pull)
	}
	return found, result.Next != "", err
}

func (b *bitbucket) listComments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	var result struct {
		Next   string
		Values []struct {
			ID      int64
			Deleted bool
			Content struct{ Raw string }
		}
	}
	url := fmt.Sprintf("%s/pullrequests/%d/comments?sort=created_on&pagelen=100&page=%d", b.apiURL, pull, page)
	_, err = b.call(ctx, http.MethodGet, url, nil, &result)
	for _, c := range result.Values {
		if !c.Deleted {
			found = append(found, comment{ID: c.ID, Body: c.Content.Raw})
		}
	}
	return found, result.Next != "", err
}

func bitbucketCommentBody(text string) any {
	return map[string]any{"content": map[string]string{"raw": text}}
}

func (b *bitbucket) createComment(ctx context.Context, pull int, text string) (created comment, err error) {
	url := fmt.Sprintf("%s/pullrequests/%d/comments", b.apiURL, pull)
	_, err = b.call(ctx, http.MethodPost, url, bitbucketCommentBody(text), &created)
	return created, err
}

func (b *bitbucket) editComment(ctx context.Context, pull int, old comment, text string) error {
	url := fmt.Sprintf("%s/pullrequests/%d/comments/%d", b.apiURL, pull, old.ID)
	_, err := b.call(ctx, http.MethodPut, url, bitbucketCommentBody(text), nil)
	return err
}

func (b *bitbucket) setStatus(ctx context.Context, commit string, s Status) error {
	if s.State == Stopped && s.Pull.Number > 0 {
		s.State = Failure // the merge check only counts builds, so another build could make up for a stopped one
	}
	url := b.apiURL + "/commit/" + commit + "/statuses/build"
	_, err := b.call(ctx, http.MethodPost, url, buildStatus(s, b.webURL+"/commits/"+commit), nil)
	return err
}
