package gitsync

import (
	"net/http"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/transport"
	"github.com/go-git/go-git/v5/plumbing/transport/client"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
)

// go-git keeps its settings in package variables, so they are set once for the whole program.
func init() {
	// Azure DevOps answers 400 to a request without multi_ack. By default go-git leaves it out, although it understands
	// the answer.
	transport.UnsupportedCapabilities = []capability.Capability{capability.ThinPack}
	web := githttp.NewClient(&http.Client{Transport: escaping{}})
	client.InstallProtocol("http", web)
	client.InstallProtocol("https", web)
}

// go-git unescapes the path of a URL and does not escape it again, so a name would end at its first # or ?. To get
// these characters through go-git, disguise maps them to Unicode private-use characters, and undo restores them.
var (
	disguise = strings.NewReplacer("#", "\uE023", "%", "\uE025", "?", "\uE03F")
	undo     = strings.NewReplacer("\uE023", "#", "\uE025", "%", "\uE03F", "?")
)

// agent is the User-Agent. It starts like git's own, because some hosts send other clients a web page.
const agent = "git/2.0 (mainstay)"

// escaping is a RoundTripper that restores a disguised URL before sending, and disguises the response's URL again.
type escaping struct{}

// RoundTrip implements http.RoundTripper.
func (escaping) RoundTrip(req *http.Request) (*http.Response, error) {
	plain := req.Clone(req.Context())
	plain.URL.Path, plain.URL.RawPath = undo.Replace(req.URL.Path), ""
	plain.Header.Set("User-Agent", agent)
	answer, err := http.DefaultTransport.RoundTrip(plain)
	if err != nil {
		return nil, err
	}
	answer.Request = req.Clone(req.Context())
	answer.Request.URL.Path, answer.Request.URL.RawPath = disguise.Replace(plain.URL.Path), ""
	return answer, nil
}
