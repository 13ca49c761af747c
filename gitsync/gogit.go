package gitsync

import (
	"net/http"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/transport"
	"github.com/go-git/go-git/v5/plumbing/transport/client"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
)

// go-git keeps its settings in package variables, so they are set once for the whole program.
func init() {
	// Azure DevOps responds with 400 to a request without multi_ack. By default go-git omits this capability, although
	// go-git understands the response. It also omits thin-pack, which only the cache asks for together with haves.
	transport.UnsupportedCapabilities = nil
	httpClient := githttp.NewClient(&http.Client{Transport: pathDecodingTransport{}})
	client.InstallProtocol("http", httpClient)
	client.InstallProtocol("https", httpClient)
}

// go-git unescapes the path of a URL and does not escape it again, so a repository name would be cut off at its first #
// or ?. To get these characters through go-git, goGitPathEncoder maps them to Unicode private-use characters, and
// goGitPathDecoder restores them.
var (
	goGitPathEncoder = strings.NewReplacer("#", "\uE023", "%", "\uE025", "?", "\uE03F")
	goGitPathDecoder = strings.NewReplacer("\uE023", "#", "\uE025", "%", "\uE03F", "?")
)

// userAgent is the User-Agent. It starts like git's own, because some hosts respond to other clients with a web page.
const userAgent = "git/2.0 (mainstay)"

// pathDecodingTransport is a RoundTripper that decodes a request's path before sending, and encodes the response's path
// again.
type pathDecodingTransport struct{}

// RoundTrip implements http.RoundTripper.
func (pathDecodingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	decoded := req.Clone(req.Context())
	decoded.URL.Path, decoded.URL.RawPath = goGitPathDecoder.Replace(req.URL.Path), ""
	decoded.Header.Set("User-Agent", userAgent)
	resp, err := transportOf(req.Context()).RoundTrip(decoded)
	if err != nil {
		return nil, err
	}
	rejectSignInPage(resp)
	resp.Request = req.Clone(req.Context())
	resp.Request.URL.Path, resp.Request.URL.RawPath = goGitPathEncoder.Replace(decoded.URL.Path), ""
	return resp, nil
}
