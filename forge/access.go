package forge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// Access holds a server's credentials and client for the forge. Reuse it: its Client tracks the forge's rate limits.
type Access struct {
	TokenFile string // holds TOKEN or USER:TOKEN; it is read again for each call, so the token can be rotated
	// Trusted is the address of a forge, such as https://code.example.com, that may receive the token in addition to
	// the repository's own host. It may be "".
	Trusted string
	Client  rest.Client
}

// errNoToken is the error for an empty token file.
var errNoToken = errors.New("it is empty: write the token there")

// Open returns the forge at an address, without calling it. The cluster recognises its own comments by mark, which must
// be secret and must never change.
func (a *Access) Open(at Address, mark string) (Forge, error) {
	build, ok := drivers[at.Kind]
	if !ok {
		return nil, fmt.Errorf("%s: its location does not tell which forge it is on: "+
			"write kind and url below spec.forge in mainstay.yaml", at)
	}
	if !a.trusts(at) {
		return nil, fmt.Errorf("%s: %w", at, errForeign)
	}
	d, err := build(caller{access: a, basic: at.Kind == Azure}, at)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", at, err)
	}
	return &site{driver: d, at: at, mark: mark}, nil
}

// errForeign is the error for a forge address that only mainstay.yaml vouches for.
var errForeign = errors.New("spec.forge.url in mainstay.yaml names another host than the repository's location, " +
	"and whoever may push could get the token this way: " +
	"if it is the right one, start the servers with --forge-url and this address")

// trusts reports whether the token may be sent to an address. Anyone who can push to the branch can choose the address,
// and can run a Pod that listens on any port of a node. So the address must have the origin of the repository or of
// Trusted, or use HTTPS on the repository's host, where a certificate proves the host's identity.
func (a *Access) trusts(at Address) bool {
	to := originOf(at.URL)
	if to.Host == "" {
		return true // there is nothing to call
	}
	return to == originOf(at.home) || to == originOf(a.Trusted) ||
		to.Scheme == "https" && hostOf(to) == hostOf(originOf(at.home))
}

// driver implements the API of one kind of forge.
type driver interface {
	traits() traits
	// comments returns one page of a pull request's comments, and whether there are more. Pages count from 1. Oldest
	// comments come first, unless traits say otherwise.
	comments(ctx context.Context, pull, page int) (found []comment, more bool, err error)
	create(ctx context.Context, pull int, text string) (comment, error) // the result has no text
	edit(ctx context.Context, pull int, old comment, text string) error
	status(ctx context.Context, commit string, s Status) error
}

// puller is implemented by the drivers of forges that keep no Git references for pull requests.
type puller interface {
	// pulls returns one page of the open pull requests into a branch, and whether there are more. Pages count from 1.
	pulls(ctx context.Context, into string, page int) (found []Pull, more bool, err error)
}

// traits describes the limits and conventions of a forge.
type traits struct {
	comment     int    // maximum length of a comment, in characters
	title       int    // maximum length of a check's title, in characters
	folds       bool   // comments may have <details>
	newestFirst bool   // comments are listed newest first
	page        string // the URL of the repository in a browser
	link        string // format of a comment's URL after page; takes the pull request's number and the comment's ID
}

// comment is an existing comment on a pull request.
type comment struct {
	id      int64
	thread  int64 // Azure DevOps only
	version int   // Bitbucket Data Center only: an edit must name the current version
	text    string
}

var drivers = map[string]func(caller, Address) (driver, error){
	GitHub:          newGitHub,
	Gitea:           newGitea,
	GitLab:          newGitLab,
	Bitbucket:       newBitbucket,
	BitbucketServer: newBitbucketServer,
	Azure:           newAzure,
}

// caller sends a driver's requests with the token.
type caller struct {
	access *Access
	basic  bool // send a token without a user name as a basic-auth password
}

// call sends body as JSON, decodes the response into answer, and returns the response header.
func (c caller) call(ctx context.Context, method, url string, body, answer any) (http.Header, error) {
	authorization, err := c.authorization()
	if err != nil {
		return nil, err
	}
	return c.access.Client.Do(ctx, rest.Request{
		Method: method,
		URL:    url,
		Header: http.Header{"Authorization": {authorization}, "Accept": {"application/json"}},
		Body:   body,
		Answer: answer,
	})
}

func (c caller) authorization() (string, error) {
	content, err := os.ReadFile(c.access.TokenFile)
	if err != nil {
		return "", fmt.Errorf("read the forge's token: %w", err)
	}
	token := strings.TrimSpace(string(content))
	if token == "" {
		return "", fmt.Errorf("read the forge's token in %s: %w", c.access.TokenFile, errNoToken)
	}
	user, password, named := strings.Cut(token, ":")
	if !named && !c.basic {
		return "Bearer " + token, nil
	}
	if !named {
		user, password = "", token
	}
	var r http.Request
	r.Header = http.Header{}
	r.SetBasicAuth(user, password)
	return r.Header.Get("Authorization"), nil
}
