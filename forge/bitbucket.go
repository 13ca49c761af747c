package forge

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// bitbucketTraits apply to both Bitbucket Cloud and Data Center. Both show HTML as text, so nothing can be folded.
var bitbucketTraits = traits{comment: 32767, title: 255}

var bitbucketStates = map[State]string{
	Pending: "INPROGRESS",
	Success: "SUCCESSFUL",
	Failure: "FAILED",
	Stopped: "STOPPED",
}

// build returns a check as a Bitbucket build status. Both Bitbuckets require a link, so it defaults to the commit's
// page.
func build(s Status, page string) map[string]string {
	if s.Link != "" {
		page = s.Link
	}
	return map[string]string{
		"key":         buildKey(s.Context),
		"name":        s.Context,
		"state":       bitbucketStates[s.State],
		"description": s.Title,
		"url":         page,
	}
}

// buildKey returns the key of a check. Bitbucket Cloud accepts at most 40 characters.
func buildKey(context string) string {
	const most = 40
	if len(context) <= most {
		return context
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(context)))[:most]
}

// bitbucket is the driver for Bitbucket Cloud.
type bitbucket struct {
	caller
	repo string // the URL of the repository in the API
	page string // its URL in a browser
	name string // workspace/repository
}

func newBitbucket(c caller, at Address) (driver, error) {
	host, parts, err := at.split()
	if err == nil && host != "https://bitbucket.org" { // otherwise another host's token would be sent to bitbucket.org
		err = errors.New("is not on bitbucket.org: for a self-hosted Bitbucket, use the kind bitbucket-server")
	}
	return &bitbucket{
		caller: c,
		repo:   "https://api.bitbucket.org/2.0/repositories" + join(parts...),
		page:   at.URL,
		name:   strings.Join(parts, "/"),
	}, err
}

func (b *bitbucket) traits() traits {
	t := bitbucketTraits
	t.page, t.link = b.page, "/pull-requests/%d/_/diff#comment-%d"
	return t
}

// pulls implements puller. It uses the largest page size that Bitbucket allows, and skips pull requests from forks,
// whose branches are not in this repository.
func (b *bitbucket) pulls(ctx context.Context, into string, page int) (found []Pull, more bool, err error) {
	var answer struct {
		Next   string
		Values []struct {
			ID     int
			Source struct{ Branch struct{ Name string } }
		}
	}
	query := url.Values{
		"q": {fmt.Sprintf(`state = "OPEN" AND destination.branch.name = %q AND source.repository.full_name = %q`,
			into, b.name)},
		"pagelen": {"50"},
		"page":    {strconv.Itoa(page)},
	}
	_, err = b.call(ctx, http.MethodGet, b.repo+"/pullrequests?"+query.Encode(), nil, &answer)
	for _, p := range answer.Values {
		found = append(found, Pull{Number: p.ID, Branch: p.Source.Branch.Name})
	}
	return found, answer.Next != "", err
}

func (b *bitbucket) comments(ctx context.Context, pull, page int) (found []comment, more bool, err error) {
	var answer struct {
		Next   string
		Values []struct {
			ID      int64
			Deleted bool
			Content struct{ Raw string }
		}
	}
	url := fmt.Sprintf("%s/pullrequests/%d/comments?sort=created_on&pagelen=100&page=%d", b.repo, pull, page)
	_, err = b.call(ctx, http.MethodGet, url, nil, &answer)
	for _, c := range answer.Values {
		if !c.Deleted {
			found = append(found, comment{id: c.ID, text: c.Content.Raw})
		}
	}
	return found, answer.Next != "", err
}

func bitbucketText(text string) any { return map[string]any{"content": map[string]string{"raw": text}} }

func (b *bitbucket) create(ctx context.Context, pull int, text string) (comment, error) {
	var created struct{ ID int64 }
	url := fmt.Sprintf("%s/pullrequests/%d/comments", b.repo, pull)
	_, err := b.call(ctx, http.MethodPost, url, bitbucketText(text), &created)
	return comment{id: created.ID}, err
}

func (b *bitbucket) edit(ctx context.Context, pull int, old comment, text string) error {
	url := fmt.Sprintf("%s/pullrequests/%d/comments/%d", b.repo, pull, old.id)
	_, err := b.call(ctx, http.MethodPut, url, bitbucketText(text), nil)
	return err
}

func (b *bitbucket) status(ctx context.Context, commit string, s Status) error {
	url := b.repo + "/commit/" + commit + "/statuses/build"
	_, err := b.call(ctx, http.MethodPost, url, build(s, b.page+"/commits/"+commit), nil)
	return err
}
