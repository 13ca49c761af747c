// Package fetch downloads remote inputs: charts, OCI artifacts, Git repositories and files. It never reads local paths
// that a repository names. Start at Client.
package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/Masterminds/semver/v3"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// maxTime limits one fetch, with its retries.
const maxTime = 5 * time.Minute

// Client is a remote.Fetcher that uses the network. It reads each index only once, so use a new one for each commit.
// The zero value is ready to use.
type Client struct {
	// UserConfig makes requests without credentials use those of the user's Helm, Docker and SSH configuration.
	UserConfig bool
	// Rule limits the addresses.
	Rule netguard.Rule

	clone   Clone    // only a User has one
	indexes sync.Map // a *sharedIndex by URL and Secrets
}

// HostError means that a host is down or has not delivered yet. A later attempt may succeed.
type HostError struct{ Host, Reason string }

func (e *HostError) Error() string { return "fetch from " + e.Host + ": " + e.Reason }

// Fetch implements remote.Fetcher. The error is a *remote.Error or a *HostError, unless ctx is done.
func (c *Client) Fetch(ctx context.Context, request remote.Request) (remote.Download, error) {
	limited, cancel := context.WithTimeoutCause(ctx, maxTime, fmt.Errorf("not finished after %s", maxTime))
	defer cancel()
	download, err := c.fetch(limited, request)
	if err == nil {
		return download, nil
	}
	if failure, ok := remote.AsError(explainRefusal(request, err)); ok {
		explained := *failure // several requests may share it
		if failure.Code == object.CodeUnavailable || failure.Code == object.CodeUndeclaredReference {
			explained.Message += missingSecretHint(ctx, request)
		}
		return download, &explained
	}
	if ctx.Err() != nil {
		return download, context.Cause(ctx)
	}
	reason := reasonOf(cmp.Or(context.Cause(limited), err)) + missingSecretHint(ctx, request) // it may hold a CA
	return download, &HostError{Host: remote.HostOf(request.URL), Reason: reason}
}

func (c *Client) fetch(ctx context.Context, request remote.Request) (remote.Download, error) {
	s, err := c.newSession(ctx, request)
	if err != nil {
		return remote.Download{}, err
	}
	defer s.transport.CloseIdleConnections()
	switch {
	case request.Type == remote.Git:
		return s.git(ctx)
	case s.url.Scheme == "oci":
		return s.artifact(ctx)
	case request.Type == remote.Chart:
		return c.chart(ctx, s)
	}
	data, err := s.download(ctx, s.url)
	return remote.NewDownload("", "", data), err
}

// reasonOf returns a short cause without the URL, whose query may be secret.
func reasonOf(err error) string {
	const maxLength = 200
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // without the local port, which differs each time
	} else if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	text := err.Error()
	return display.OneLine(strings.ToValidUTF8(text[:min(len(text), maxLength)], ""))
}

// newest returns the version that equals wanted, or else the highest one in that range. "" means any release.
func (s *session) newest(versions []string, wanted string) (string, error) {
	if slices.Contains(versions, wanted) {
		return wanted, nil
	}
	constraint, err := semver.NewConstraint(cmp.Or(wanted, "*"))
	if err != nil {
		return "", remote.Errorf(object.CodeInvalidValue, "%s: that is neither a version nor a range", s.Ref)
	}
	var valid []*semver.Version
	for _, text := range versions {
		if v, err := semver.NewVersion(text); err == nil {
			valid = append(valid, v)
		}
	}
	slices.SortStableFunc(valid, func(a, b *semver.Version) int { return b.Compare(a) })
	if i := slices.IndexFunc(valid, constraint.Check); i >= 0 {
		return valid[i].Original(), nil
	}
	hint := ""
	if len(valid) > 0 {
		hint = "; the highest is " + valid[0].Original()
	}
	return "", remote.Errorf(object.CodeUndeclaredReference, "%s: no version matches%s", s.Ref, hint)
}

// version returns the pinned version, or else the declared one.
func (s *session) version() string {
	if s.Pin != nil {
		return s.Pin.Resolved
	}
	return s.Version
}
