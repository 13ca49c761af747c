// Package gitsync follows one branch of one Git repository. It fetches each new head, loads its manifests, plans the
// changes and activates them in one transaction, or records why the commit is rejected. It never checks out files and
// never writes to the repository. What it cannot read counts as unknown, never as deleted. Start at Follow.
package gitsync

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// DefaultPoll is how often a remote repository is asked for its head.
const DefaultPoll = 15 * time.Second

// Config says which repository to follow and how to reach it.
type Config struct {
	Repo     string        // a path, file://, http://, https://, ssh://, user@host:path, or Own
	Branch   string        // "" is the branch that HEAD names when the repository is first read
	Path     string        // the directory in the repository that holds the manifests; "" is the root
	CacheDir string        // holds gitsync's bare copy of a remote repository; safe to delete at any time
	Poll     time.Duration // 0 is DefaultPoll

	// Origin is the cluster's own repository. It is needed if Repo is Own.
	Origin *origin.Origin

	// Look triggers an immediate poll of the repository, at most once per lookPause. It may be nil.
	Look <-chan struct{}

	// Activating is called just before a commit is stored, with its objects and their plan. It is called again if the
	// transaction conflicts. It must not block, and may be nil.
	Activating func(before *state.Snapshot, desired []plan.Desired, p *plan.Plan)

	// Simulator prepares the simulation of a commit that is activated or held. p is the plan of desired on before,
	// and deletes names the claims whose data is deleted. It must not block. If it is nil, no effect is recorded.
	Simulator func(before *state.Snapshot, desired []plan.Desired, p *plan.Plan, deletes []string) Simulation

	// Loader caches decoded manifests by content. Warm requires it. If it is nil, Follow starts with an empty cache.
	Loader *load.Loader

	Token     string // a password or an access token for http(s)
	TokenFile string // a file with the token; it is read again for each request, so the token can be rotated

	// SSHKey is a file with a private key that has no passphrase. "" is the first of id_ed25519, id_ecdsa and id_rsa in
	// ~/.ssh, else the SSH agent.
	SSHKey string
	// KnownHosts is a file with the host keys to accept. "" is ~/.ssh/known_hosts and /etc/ssh/ssh_known_hosts.
	KnownHosts string
}

func (c Config) poll() time.Duration {
	if c.Poll <= 0 {
		return DefaultPoll
	}
	return c.Poll
}

// transportKind is how a repository is reached.
type transportKind int

const (
	local transportKind = iota
	web
	secureShell
	inStore
)

// Own is the location of the repository that the cluster hosts itself. The text is also shown to users.
const Own = "the cluster's own repository"

// location is a parsed Config.Repo.
type location struct {
	kind     transportKind
	dir      string // local: the absolute path
	scheme   string // web: http or https
	host     string // with the port, if there is one
	path     string // as the server expects it: absolute for URLs, as written for user@host:path
	user     string
	password string
}

var (
	errNoRepo = errors.New("no repository: say which one with --repo PATH or --repo URL, " +
		"or let the cluster keep it itself with --serve-git")
	scpLike = regexp.MustCompile(`^(?:([^@/\s:]+)@)?([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\]):([^:].*)$`)
)

const wantRepo = "want a path, file://, http(s)://, ssh:// or user@host:path"

func parseLocation(repo string) (location, error) {
	switch m := scpLike.FindStringSubmatch(repo); {
	case repo == "":
		return location{}, errNoRepo
	case repo == Own:
		return location{kind: inStore}, nil
	case strings.Contains(repo, "://"):
		return parseURL(repo)
	case strings.HasPrefix(repo, "-"), strings.Contains(repo, "::"):
		return location{}, fmt.Errorf("repository %q: %s", redact(repo), wantRepo)
	case m != nil && !strings.HasPrefix(m[3], "-"):
		return location{
			kind: secureShell,
			user: m[1],
			host: m[2],
			path: m[3],
		}, nil
	}
	return localPath(repo)
}

func localPath(dir string) (location, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return location{}, fmt.Errorf("repository %s: %w", dir, err)
	}
	return location{kind: local, dir: abs}, nil
}

func parseURL(repo string) (location, error) {
	u, err := url.Parse(repo)
	if err != nil {
		// The parser's error repeats the URL, and with it the password.
		return location{}, fmt.Errorf("repository %s: not a URL", redact(repo))
	}
	password, _ := u.User.Password()
	at := location{
		host:     strings.ToLower(u.Host),
		path:     u.Path,
		user:     u.User.Username(),
		password: password,
	}
	switch u.Scheme {
	case "file":
		if u.Host != "" && u.Host != "localhost" {
			const text = "repository %s: a file:// URL names no host: write file:///absolute/path"
			return location{}, fmt.Errorf(text, redact(repo))
		}
		return localPath(u.Path)
	case "http", "https":
		at.kind, at.scheme = web, u.Scheme
	case "ssh", "git+ssh", "ssh+git":
		at.kind = secureShell
		if strings.HasPrefix(at.path, "/~") {
			at.path = at.path[1:] // Git takes /~user for a home directory
		}
	default:
		return location{}, fmt.Errorf("repository %s: %s:// is not supported: %s", redact(repo), u.Scheme, wantRepo)
	}
	isFlag := strings.HasPrefix(at.host, "-") || strings.HasPrefix(at.user, "-") // ssh would take it for one
	if at.host == "" || strings.Trim(at.path, "/") == "" || isFlag {
		return location{}, fmt.Errorf("repository %s: want a host and a path", redact(repo))
	}
	return at, nil
}

// userinfo matches credentials in a URL. It is greedy, because a password may hold slashes and at signs.
var userinfo = regexp.MustCompile(`(://)\S*@`)

// redact removes the credentials from all URLs in a text.
func redact(text string) string { return userinfo.ReplaceAllString(text, "$1") }

// escaper escapes the characters that would end the path of a URL.
var escaper = strings.NewReplacer("%", "%25", "#", "%23", "?", "%3F")

// String returns the location for display, without credentials.
func (l location) String() string {
	switch l.kind {
	case web:
		return l.scheme + "://" + l.host + escaper.Replace(l.path)
	case secureShell:
		if strings.HasPrefix(l.path, "/") {
			return "ssh://" + l.host + l.path
		}
		return l.host + ":" + l.path
	case inStore:
		return Own
	}
	return l.dir
}

// address returns the URL of a repository on the web, without credentials.
func (l location) address() string {
	return (&url.URL{Scheme: l.scheme, Host: l.host, Path: strings.TrimSuffix(l.path, "/")}).String()
}

// forGoGit returns the URL in the form that go-git needs to request the right path; see disguise.
func (l location) forGoGit() string {
	return (&url.URL{Scheme: l.scheme, Host: l.host, Path: disguise.Replace(l.path)}).String()
}

// canonical returns the same text for all ways to write the location of one repository.
func (l location) canonical() string {
	if l.kind == local {
		dir := l.dir
		if real, err := filepath.EvalSymlinks(dir); err == nil {
			dir = real
		}
		return strings.TrimSuffix(dir, "/.git")
	}
	return l.host + "/" + strings.TrimSuffix(strings.Trim(l.path, "/"), ".git")
}

// Location returns the repository's location for display, without credentials. It fails if Repo or Path is invalid.
func (c Config) Location() (string, error) {
	at, err := parseLocation(c.Repo)
	if err != nil {
		return "", err
	}
	if _, err := c.directory(); err != nil {
		return "", err
	}
	return at.String(), nil
}

// directory returns Path in the form that Git trees use: "" for the root, "apps/prod" for a directory.
func (c Config) directory() (string, error) {
	dir := strings.Trim(path.Clean("/"+filepath.ToSlash(c.Path)), "/")
	if strings.Contains("/"+filepath.ToSlash(c.Path)+"/", "/../") {
		return "", fmt.Errorf("--path %s: must lie within the repository", c.Path)
	}
	return dir, nil
}

// ClusterID returns the id with which a cluster labels its containers: the name of the Cluster in the repository, else
// one derived from the repository's location, so that a rebuilt cluster has the same id.
func ClusterID(c Config, declared *object.Cluster) string {
	if declared != nil {
		return declared.Name
	}
	dir, _ := c.directory()
	at, err := parseLocation(c.Repo)
	if err != nil {
		at = location{dir: c.Repo}
	}
	return idOf(at.canonical(), dir)
}

// idOf derives a cluster's id from values that survive a rebuild.
func idOf(repository, dir string) string {
	sum := sha256.Sum256([]byte(repository + "\n" + dir))
	return "repo-" + hex.EncodeToString(sum[:])[:10]
}
