package forgetest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// Site stands in for a forge on loopback. It has one repository, ops/deploy, and follows the forge's documented
// behavior and limits.
type Site struct {
	Repository forge.Address
	Access     *forge.Access // sends every call to this Site, whichever host it names

	t          testing.TB
	server     *httptest.Server
	mu         sync.Mutex // guards what follows
	faults     []Fault
	comments   []*Comment
	pulls      []Pull
	checks     []Check
	pullChecks []PullCheck
	runs       []Run
	webhooks   map[int]Webhook // by ID
	calls      []string
	token      string // the expected Authorization header
	counted    int    // calls that count for GitHub's rate limit

	pipelines     []*Pipeline       // GitLab's, oldest first
	headPipelines map[int]*Pipeline // the one that decides for each merge request
}

// Comment is a comment on a pull request.
type Comment struct {
	ID, Pull, Version int
	Text              string
}

// Pull is a pull request.
type Pull struct {
	Number         int
	Branch, Target string
	Fork           bool // the branch is in another repository
	Closed         bool
	Commits        []string // the pull request's head commits so far, oldest first

	Title, Description string
	IsByBot            bool
	Labels             []string
}

// Check records one update of a commit's check, with the forge's own name for the state.
type Check struct{ Commit, Name, State, Title, Link string }

// PullCheck records one update of a pull request's status on Azure DevOps. Branch policies see only these statuses.
type PullCheck struct {
	Pull, Iteration    int
	Genre, Name, State string
}

// Fault handles one call in place of the Site's normal handler, serve.
type Fault func(w http.ResponseWriter, r *http.Request, serve http.Handler)

// dialects describes the forges that a Site can imitate.
var dialects = map[string]struct {
	page   string // the repository's web URL
	token  string // the content of the token file
	routes func(*Site, *http.ServeMux)
}{
	forge.GitHub:    {"https://github.com/ops/deploy", "t0ken", (*Site).github},
	forge.Gitea:     {"https://codeberg.org/ops/deploy", "t0ken", (*Site).gitea},
	forge.GitLab:    {"https://gitlab.com/acme/ops/deploy", "t0ken", (*Site).gitlab},
	forge.Bitbucket: {"https://bitbucket.org/ops/deploy", "bot@example.com:t0ken", (*Site).bitbucket},
	forge.BitbucketServer: {
		"https://bitbucket.example.com/scm/ops/deploy", "t0ken", (*Site).bitbucketServer,
	},
	forge.Azure: {"https://dev.azure.com/acme/ops/_git/deploy", "t0ken", (*Site).azure},
}

// Kinds lists the forges that a Site can imitate.
func Kinds() []string { return slices.Sorted(maps.Keys(dialects)) }

// NewSite starts a Site that is closed when the test ends.
func NewSite(t testing.TB, kind string) *Site {
	t.Helper()
	return NewSiteAt(t, kind, dialects[kind].page, "")
}

// NewSiteAt starts a Site whose repository is at webURL. root is the path prefix under which the forge is installed.
func NewSiteAt(t testing.TB, kind, webURL, root string) *Site {
	t.Helper()
	d := dialects[kind]
	s := &Site{t: t, Repository: forge.ResolveAddress(webURL, "", ""), headPipelines: map[int]*Pipeline{}}
	s.webhooks = map[int]Webhook{}
	s.server = httptest.NewServer(http.StripPrefix(root, s.handler(d.routes)))
	t.Cleanup(s.server.Close)
	s.Access = &forge.Access{
		TokenFile: filepath.Join(t.TempDir(), "token"),
		Client:    rest.Client{Transport: s},
	}
	s.SetToken(d.token)
	return s
}

// URL returns the Site's address, for clients that do not use its Access.
func (s *Site) URL() string { return s.server.URL }

// SetToken replaces the token, both in the token file and as the only one that the Site accepts.
func (s *Site) SetToken(token string) {
	if err := os.WriteFile(s.Access.TokenFile, []byte(token+"\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.token = "Bearer " + token
	if user, password, hasUser := strings.Cut(token, ":"); hasUser || s.Repository.Kind == forge.Azure {
		if !hasUser {
			user, password = "", token
		}
		r := http.Request{Header: http.Header{}}
		r.SetBasicAuth(user, password)
		s.token = r.Header.Get("Authorization")
	}
}

// RoundTrip implements http.RoundTripper. It sends every request to the Site.
func (s *Site) RoundTrip(r *http.Request) (*http.Response, error) {
	redirected := r.Clone(r.Context())
	redirected.Host = r.URL.Host
	redirected.URL.Scheme = "http"
	redirected.URL.Host = s.server.Listener.Addr().String()
	return http.DefaultTransport.RoundTrip(redirected)
}

// BypassNetwork makes Access call the Site without a socket, so that a test can run in virtual time.
func (s *Site) BypassNetwork() { s.Access.Client.Transport = direct{s.server.Config.Handler} }

type direct struct{ http.Handler }

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r.Clone(r.Context()))
	return w.Result(), nil
}

// QueueFaults queues faults. Each one handles one of the next calls.
func (s *Site) QueueFaults(faults ...Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append(s.faults, faults...)
}

// AddComment adds somebody's comment to a pull request.
func (s *Site) AddComment(pull int, text string) *Comment {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := &Comment{ID: len(s.comments) + 1, Pull: pull, Text: strings.TrimSpace(text)}
	s.comments = append(s.comments, n)
	return n
}

// Open adds pull requests.
func (s *Site) Open(pulls ...Pull) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pulls = append(s.pulls, pulls...)
}

// Close closes a pull request.
func (s *Site) Close(number int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.pulls {
		s.pulls[i].Closed = s.pulls[i].Closed || s.pulls[i].Number == number
	}
}

// openPulls returns the open pull requests.
func (s *Site) openPulls() []Pull {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.pulls), func(p Pull) bool { return p.Closed })
}

// repositoryID returns the ID of the repository with a pull request's source branch. The Site's own repository has the
// ID 1.
func (p Pull) repositoryID() int {
	if p.Fork {
		return 2
	}
	return 1
}

// PullChecks returns every status that was set on pull requests, in order.
func (s *Site) PullChecks() []PullCheck {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.pullChecks)
}

// Comments returns the comments on a pull request, oldest first.
func (s *Site) Comments(pull int) (found []Comment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.comments {
		if n.Pull == pull {
			found = append(found, *n)
		}
	}
	return found
}

// Checks returns every state that checks were set to, in order.
func (s *Site) Checks() []Check {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.checks)
}

// Calls returns the method and path of each call.
func (s *Site) Calls() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.calls)
}

func (s *Site) recordCheck(c Check) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checks = append(s.checks, c)
}

// editComment replaces the text of a comment. It returns nil if there is none with this id.
func (s *Site) editComment(id, text string) *Comment {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.comments {
		if fmt.Sprint(n.ID) == id {
			n.Text = strings.TrimSpace(text)
			n.Version++
			return n
		}
	}
	return nil
}

func (s *Site) handler(routes func(*Site, *http.ServeMux)) http.Handler {
	mux := http.NewServeMux()
	routes(s, mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.calls = append(s.calls, r.Method+" "+r.URL.Path)
		allowed := r.Header.Get("Authorization") == s.token
		var fault Fault
		if len(s.faults) > 0 {
			fault, s.faults = s.faults[0], s.faults[1:]
		}
		s.mu.Unlock()
		switch {
		case fault != nil:
			fault(w, r, mux)
		case !allowed && s.Repository.Kind == forge.Azure:
			SignInPage(http.StatusNonAuthoritativeInfo)(w, r, mux)
		case !allowed:
			http.Error(w, `{"message":"Bad credentials"}`, http.StatusUnauthorized)
		case s.Repository.Kind == forge.GitHub:
			s.serveCounted(w, r, mux)
		default:
			mux.ServeHTTP(w, r)
		}
	})
}

// readJSON decodes the JSON of a request.
func readJSON[T any](r *http.Request) (body T) {
	_ = json.NewDecoder(r.Body).Decode(&body) // invalid JSON leaves fields empty, which the routes reject
	return body
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may be gone
}

func writeError(w http.ResponseWriter, status int, why string) {
	writeJSON(w, status, map[string]string{"message": why})
}

// pullOf returns the number of the pull request in a request's path.
func pullOf(r *http.Request) int {
	number, _ := strconv.Atoi(r.PathValue("pull"))
	return number
}
