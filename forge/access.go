package forge

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// Access holds a server's credentials and client for the forge. Reuse it: its Client tracks the forge's rate limits.
type Access struct {
	TokenFile string // holds TOKEN or USER:TOKEN; it is read again for each call, so the token can be rotated
	// Trusted is the address of a forge, such as https://code.example.com, that may receive the token in addition to
	// the repository's own host. It may be "".
	Trusted string
	Client  rest.Client

	projects sync.Map // maps a GitLab project's web URL to its API URL
	calls    callRecord
}

// Open returns the forge at an address, without calling it. The cluster recognises its own comments by a marker derived
// from markerKey, which must be secret and must never change.
func (a *Access) Open(addr Address, markerKey string) (Forge, error) {
	host, err := a.open(addr, markerKey)
	if err != nil {
		return nil, err
	}
	return host, nil
}

func (a *Access) open(addr Address, markerKey string) (*hostClient, error) {
	kind, ok := kinds[addr.Kind]
	if !ok {
		missing := "spec.forge.kind"
		if addr.URL == "" {
			missing += " and spec.forge.url"
		}
		const format = "%s: cannot detect the Git host from the repository URL: set %s in mainstay.yaml"
		return nil, fmt.Errorf(format, addr, missing)
	}
	if !a.trusts(addr) {
		return nil, fmt.Errorf("%s: %w", addr, errUntrustedURL)
	}
	host, parts, err := addr.split()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	api := &apiClient{access: a, webURL: addr.URL}
	d, err := kind.newDriver(api, host, parts)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return &hostClient{
		driver:    d,
		kind:      kind,
		address:   addr,
		api:       api,
		markerKey: markerKey,
	}, nil
}

// errUntrustedURL is the error for a forge address that only mainstay.yaml vouches for.
var errUntrustedURL = errors.New("spec.forge.url in mainstay.yaml is not on the repository's host, " +
	"so anyone with push access could use it to steal the token: " +
	"if the URL is correct, pass it to the servers with --forge-url")

// trusts reports whether the token may be sent to an address. Anyone who can push to the branch can choose the address,
// and can run a Pod that listens on any port of a node. So the address must have the same origin as the repository or
// as Trusted. Any HTTPS address on the repository's host is also accepted, because a certificate proves the host's
// identity.
func (a *Access) trusts(addr Address) bool {
	target := originOf(addr.URL)
	if target.Host == "" {
		return true // there is nothing to call
	}
	return target == originOf(addr.derivedURL) || target == originOf(a.Trusted) ||
		target.Scheme == "https" && hostOf(target) == hostOf(originOf(addr.derivedURL))
}

// driver implements the API of one kind of forge.
type driver interface {
	// listComments returns one page of a pull request's comments, and whether there are more. Pages count from 1.
	// Oldest comments come first, unless apiClient.newestFirst is set.
	listComments(ctx context.Context, pull, page int) (found []comment, more bool, err error)
	createComment(ctx context.Context, pull int, text string) (comment, error)
	editComment(ctx context.Context, pull int, old comment, text string) error
	setStatus(ctx context.Context, commit string, s Status) error
	// listPulls returns one page of the open pull requests, and whether there are more. Pages count from 1.
	listPulls(ctx context.Context, page int) (found []Pull, more bool, err error)
}

// kind describes one kind of forge.
type kind struct {
	// newDriver completes c for the repository at a host and path, and returns a driver that uses c.
	newDriver         func(c *apiClient, host string, parts []string) (driver, error)
	commentPathFormat string // follows the web URL; takes the pull request's number and the comment's ID
	pages             Pages  // they follow the web URL
	maxCommentLen     int    // maximum length of a comment, in characters
	maxTitleLen       int    // maximum length of a commit status's title, in characters
}

// comment is an existing comment on a pull request. GitHub's and GitLab's JSON decodes into it.
type comment struct {
	ID      int64
	Body    string
	thread  int64 // Azure DevOps only
	version int   // Bitbucket Data Center only: an edit must name the current version
}

var kinds = map[string]kind{
	GitHub: {newGitHub, "/pull/%d#issuecomment-%d", githubPages, 65536, 140},
	Gitea:  {newGitea, "/pulls/%d#issuecomment-%d", giteaPages, 65536, 255}, // it has no limits of its own
	GitLab: {newGitLab, "/-/merge_requests/%d#note_%d", gitlabPages, 1_000_000, 255},
	Azure:  {newAzure, "/pullrequest/%d?discussionId=%d", azurePages, 150_000, 255},

	Bitbucket:       {newBitbucket, "/pull-requests/%d/_/diff#comment-%d", bitbucketPages, 32767, 255},
	BitbucketServer: {newBitbucketServer, "/pull-requests/%d/overview?commentId=%d", bitbucketServerPages, 32767, 255},
}

// apiClient sends a driver's requests with the token, and describes the forge's conventions.
type apiClient struct {
	access       *Access
	apiURL       string // the URL of the repository in the API
	webURL       string // the URL of the repository in a browser
	useBasicAuth bool   // send a token without a user name as a basic-auth password
	noDetails    bool   // comments show HTML as text, so nothing can be collapsed
	newestFirst  bool   // comments are listed newest first

	mayUseReserve bool // see rest.Request
}

// call sends body as JSON, decodes the response into result, and returns the response header.
func (c *apiClient) call(ctx context.Context, method, url string, body, result any) (http.Header, error) {
	authorization, err := c.authorization()
	if err != nil {
		return nil, err
	}
	header, err := c.access.Client.Do(ctx, rest.Request{
		Method:        method,
		URL:           url,
		Authorization: authorization,
		Body:          body,
		Result:        result,
		MayUseReserve: c.mayUseReserve,
	})
	if err == nil {
		c.access.calls.recordToken(header)
	}
	return header, err
}

func (c *apiClient) authorization() (string, error) {
	content, err := os.ReadFile(c.access.TokenFile)
	if err != nil {
		return "", fmt.Errorf("read Git host token: %w", err)
	}
	token := strings.TrimSpace(string(content))
	if token == "" {
		return "", fmt.Errorf("read Git host token from %s: the file is empty", c.access.TokenFile)
	}
	if !strings.Contains(token, ":") {
		if !c.useBasicAuth {
			return "Bearer " + token, nil
		}
		token = ":" + token
	}
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(token)), nil
}
