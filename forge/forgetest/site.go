package forgetest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// Site stands in for a forge on loopback. It has one repository, ops/deploy, and answers as the forge's documentation
// says, with its limits.
type Site struct {
	Repository forge.Address
	Access     *forge.Access // sends every call to this Site, whichever host it names

	t      testing.TB
	server *httptest.Server
	mu     sync.Mutex // guards what follows
	faults []Fault
	notes  []*Note
	pulls  []Pull
	checks []Check
	calls  []string
	token  string // the expected Authorization header
}

// Note is a comment on a pull request.
type Note struct {
	ID, Pull, Version int
	Text              string
}

// Pull is a pull request.
type Pull struct {
	Number       int
	Branch, Into string
	Fork         bool // the branch is in another repository
	Closed       bool
}

// Check records one update of a commit's check, with the forge's own name for the state.
type Check struct{ Commit, Name, State, Title, Link string }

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
func Kinds() (kinds []string) {
	for kind := range dialects {
		kinds = append(kinds, kind)
	}
	slices.Sort(kinds)
	return kinds
}

// NewSite starts a Site that ends with the test.
func NewSite(t testing.TB, kind string) *Site {
	t.Helper()
	d := dialects[kind]
	s := &Site{t: t, Repository: forge.Find(d.page, "", "")}
	s.server = httptest.NewServer(s.handler(d.routes))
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
	if user, password, named := strings.Cut(token, ":"); named || s.Repository.Kind == forge.Azure {
		if !named {
			user, password = "", token
		}
		r := http.Request{Header: http.Header{}}
		r.SetBasicAuth(user, password)
		s.token = r.Header.Get("Authorization")
	}
}

// RoundTrip implements http.RoundTripper. It sends every request to the Site.
func (s *Site) RoundTrip(r *http.Request) (*http.Response, error) {
	here, err := url.Parse(s.server.URL)
	if err != nil {
		return nil, err
	}
	led := r.Clone(r.Context())
	led.Host = r.URL.Host
	led.URL.Scheme = here.Scheme
	led.URL.Host = here.Host
	return http.DefaultTransport.RoundTrip(led)
}

// Next queues faults. Each one handles one of the next calls.
func (s *Site) Next(faults ...Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append(s.faults, faults...)
}

// Add adds somebody's comment to a pull request.
func (s *Site) Add(pull int, text string) *Note {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := &Note{ID: len(s.notes) + 1, Pull: pull, Text: strings.TrimSpace(text)}
	s.notes = append(s.notes, n)
	return n
}

// Open adds pull requests.
func (s *Site) Open(pulls ...Pull) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pulls = append(s.pulls, pulls...)
}

// open returns the open pull requests into a branch.
func (s *Site) open(into string) (found []Pull) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pulls {
		if p.Into == into && !p.Closed {
			found = append(found, p)
		}
	}
	return found
}

// Notes returns the comments on a pull request, oldest first.
func (s *Site) Notes(pull int) (found []Note) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.notes {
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

func (s *Site) set(c Check) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checks = append(s.checks, c)
}

// change replaces the text of a comment. It returns nil if there is none with this id.
func (s *Site) change(id, text string) *Note {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.notes {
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
		case !allowed:
			http.Error(w, `{"message":"Bad credentials"}`, http.StatusUnauthorized)
		default:
			mux.ServeHTTP(w, r)
		}
	})
}

// read decodes the JSON of a request.
func read[T any](r *http.Request) (body T) {
	content, _ := io.ReadAll(r.Body)
	_ = json.Unmarshal(content, &body) // invalid JSON leaves fields empty, which the routes refuse
	return body
}

func write(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may be gone
}

func refuse(w http.ResponseWriter, status int, why string) {
	write(w, status, map[string]string{"message": why})
}
