package forge

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// maxPages limits how many pages of a list are read: five thousand comments, or half as many pull requests.
const maxPages = 50

// hostClient implements Forge on top of a driver.
type hostClient struct {
	driver
	kind
	api       *apiClient
	address   Address
	markerKey string
}

// MaxCommentLen implements Forge.
func (s *hostClient) MaxCommentLen() int {
	return s.maxCommentLen - len(s.withMarker(0, ""))
}

// SupportsDetails implements Forge.
func (s *hostClient) SupportsDetails() bool { return !s.api.noDetails }

// LineURL implements Forge. The path is escaped for any part of a URL.
func (s *hostClient) LineURL(commit, path string, line int) string {
	values := strings.NewReplacer("{commit}", commit, "{path}", escapePath(path), "{line}", strconv.Itoa(line))
	return s.api.webURL + values.Replace(s.pages.Line)
}

// SetStatus implements Forge.
func (s *hostClient) SetStatus(ctx context.Context, commit string, status Status) error {
	title := strings.Join(strings.Fields(status.Title), " ")
	status.Title = rest.Truncate(strings.Map(replaceNonBMP, title), s.maxTitleLen)
	err := s.wrapError(opSetStatus, "set the status of commit "+commit, s.setStatus(ctx, commit, status))
	s.api.access.calls.record(opSetStatus, commit, err)
	return err
}

// replaceNonBMP replaces the characters that take 4 bytes in UTF-8, such as most emoji. GitHub rejects them in a commit
// status, and so does any forge whose database has MySQL's character set utf8.
func replaceNonBMP(r rune) rune {
	if utf8.RuneLen(r) == utf8.UTFMax {
		return utf8.RuneError
	}
	return r
}

// Pulls implements Forge.
func (s *hostClient) Pulls(ctx context.Context) (all []Pull, err error) {
	defer func() { s.api.access.calls.record(opListPulls, "", err) }()
	for page := 1; page <= maxPages; page++ {
		found, more, err := s.listPulls(ctx, page)
		if err != nil {
			return nil, s.wrapError(opListPulls, "list the open pull requests", err)
		}
		all = append(all, found...)
		if !more {
			return all, nil
		}
	}
	return nil, s.wrapError(opListPulls, "list the open pull requests", fmt.Errorf("there are more than %d", len(all)))
}

// Comment implements Forge.
func (s *hostClient) Comment(ctx context.Context, pull int, text string) (link string, err error) {
	defer func() { s.api.access.calls.record(opComment, strconv.Itoa(pull), err) }()
	posted, err := s.upsertComment(ctx, pull, s.withMarker(pull, text))
	if err != nil {
		return "", s.wrapError(opComment, fmt.Sprintf("comment on pull request %d", pull), err)
	}
	return s.api.webURL + fmt.Sprintf(s.commentPathFormat, pull, cmp.Or(posted.thread, posted.ID)), nil
}

// ReadComment implements Forge. It records no outcome, because a token that can read comments may not write them.
func (s *hostClient) ReadComment(ctx context.Context, pull int) (string, error) {
	found, err := s.findOwnComment(ctx, pull)
	if found == nil {
		return "", s.wrapError(opComment, fmt.Sprintf("list the comments of pull request %d", pull), err)
	}
	_, text, _ := strings.Cut(found.Body, "\n") // the first line is the marker
	return strings.TrimLeft(text, "\r\n"), nil
}

func (s *hostClient) upsertComment(ctx context.Context, pull int, text string) (comment, error) {
	old, err := s.findOwnComment(ctx, pull)
	switch {
	case err != nil:
		return comment{}, err
	case old == nil:
		return s.createComment(ctx, pull, text)
	case strings.TrimSpace(old.Body) == strings.TrimSpace(text):
		return *old, nil
	}
	return *old, s.editComment(ctx, pull, *old, text)
}

// findOwnComment returns the cluster's comment, or nil if there is none.
func (s *hostClient) findOwnComment(ctx context.Context, pull int) (oldest *comment, err error) {
	marker := strings.TrimSpace(s.withMarker(pull, ""))
	for page := 1; page <= maxPages; page++ {
		found, more, err := s.listComments(ctx, pull, page)
		if err != nil {
			return nil, err
		}
		for _, c := range found {
			isOlder := oldest == nil || s.api.newestFirst
			if isOlder && strings.HasPrefix(c.Body, marker) {
				oldest = &c
			}
		}
		if !more || oldest != nil && !s.api.newestFirst {
			return oldest, nil
		}
	}
	return nil, errors.New("the pull request has too many comments to search for this cluster's comment")
}

// withMarker prepends the cluster's marker to a comment. The marker is an unused Markdown link definition, which no
// forge displays. Nobody else can predict the marker, and it differs between pull requests. A copied marker can only
// appear in a later comment, and only the oldest comment with the marker counts.
func (s *hostClient) withMarker(pull int, text string) string {
	mac := hmac.New(sha256.New, []byte(s.markerKey))
	fmt.Fprintf(mac, "%s %d", s.address.URL, pull)
	return fmt.Sprintf("[//]: # (mainstay %.16x)\n\n", mac.Sum(nil)) + text
}

// wrapError wraps an error with the action that failed and, for permission errors, with what the token needs.
func (s *hostClient) wrapError(op operation, action string, err error) error {
	if err == nil {
		return nil
	}
	if rejected, ok := errors.AsType[*rest.RejectedError](err); ok {
		switch rejected.Status {
		case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
			return fmt.Errorf("%s: %s: %w: the token needs %s", s.address, action, err, permissions[s.address.Kind][op])
		}
	}
	return fmt.Errorf("%s: %s: %w", s.address, action, err)
}

func isForbidden(err error) bool {
	rejected, ok := errors.AsType[*rest.RejectedError](err)
	return ok && rejected.Status == http.StatusForbidden
}
