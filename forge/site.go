package forge

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// maxPages limits how many pages of a list are read: five thousand comments, or half as many pull requests.
const maxPages = 50

// site implements Forge on top of a driver.
type site struct {
	driver
	at   Address
	mark string
}

// Longest implements Forge.
func (s *site) Longest() int { return s.traits().comment - len(s.sign(0, "")) }

// Folds implements Forge.
func (s *site) Folds() bool { return s.traits().folds }

// SetStatus implements Forge.
func (s *site) SetStatus(ctx context.Context, commit string, status Status) error {
	status.Title = rest.Shorten(strings.Join(strings.Fields(status.Title), " "), s.traits().title)
	return s.explain("set the check of commit "+commit, s.status(ctx, commit, status))
}

// Pulls implements Forge.
func (s *site) Pulls(ctx context.Context, into string) (all []Pull, err error) {
	d, ok := s.driver.(puller)
	if !ok {
		return nil, nil
	}
	for page := 1; page <= maxPages; page++ {
		found, more, err := d.pulls(ctx, into, page)
		if err != nil {
			return nil, s.explain("list the pull requests into "+into, err)
		}
		if all = append(all, found...); !more {
			break
		}
	}
	return all, nil
}

// Comment implements Forge.
func (s *site) Comment(ctx context.Context, pull int, text string) (link string, err error) {
	own, err := s.comment(ctx, pull, s.sign(pull, text))
	if err != nil {
		return "", s.explain(fmt.Sprintf("comment on pull request %d", pull), err)
	}
	return s.traits().page + fmt.Sprintf(s.traits().link, pull, cmp.Or(own.thread, own.id)), nil
}

func (s *site) comment(ctx context.Context, pull int, text string) (comment, error) {
	old, err := s.own(ctx, pull)
	switch {
	case err != nil:
		return comment{}, err
	case old == nil:
		return s.create(ctx, pull, text)
	case strings.TrimSpace(old.text) == strings.TrimSpace(text):
		return *old, nil
	}
	return *old, s.edit(ctx, pull, *old, text)
}

// own returns the cluster's comment, nil if there is none.
func (s *site) own(ctx context.Context, pull int) (oldest *comment, err error) {
	mark := strings.TrimSpace(s.sign(pull, ""))
	for page := 1; page <= maxPages; page++ {
		found, more, err := s.comments(ctx, pull, page)
		if err != nil {
			return nil, err
		}
		for _, c := range found {
			isOlder := oldest == nil || s.traits().newestFirst
			if isOlder && strings.HasPrefix(c.text, mark) {
				oldest = &c
			}
		}
		if !more || oldest != nil && !s.traits().newestFirst {
			return oldest, nil
		}
	}
	return nil, errors.New("it has too many comments to find the cluster's own")
}

// sign prepends the cluster's mark to a comment. The mark is an unused Markdown link definition, which no forge
// displays. Nobody else can predict it, and it differs between pull requests. A copy can only appear in a later
// comment, and only the oldest comment with the mark counts.
func (s *site) sign(pull int, text string) string {
	code := hmac.New(sha256.New, []byte(s.mark))
	fmt.Fprintf(code, "%s %d", s.at.URL, pull)
	return fmt.Sprintf("[//]: # (mainstay %.16x)\n\n", code.Sum(nil)) + text
}

// explain wraps an error with the operation that failed and, for permission errors, a hint.
func (s *site) explain(doing string, err error) error {
	if err == nil {
		return nil
	}
	var refused *rest.RefusedError
	if errors.As(err, &refused) {
		switch refused.Status {
		case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
			return fmt.Errorf("%s: %s: %w: docs/pull-requests.md lists what the token must be allowed to do",
				s.at, doing, err)
		}
	}
	return fmt.Errorf("%s: %s: %w", s.at, doing, err)
}

// hasNext reports whether a Link header announces another page. The header's URL is never followed, so that a response
// cannot choose where the token is sent.
func hasNext(h http.Header) bool { return strings.Contains(h.Get("Link"), `rel="next"`) }
