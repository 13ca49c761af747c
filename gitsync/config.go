// Package gitsync follows one branch of the cluster's Git repository, and of each submodule in spec.follow. It fetches
// each new head, loads its manifests, plans the changes and activates them in one transaction, or records why the
// commit is rejected. It never checks out files and never writes to a repository. Anything it cannot read is treated as
// unknown, never as deleted. Start at Follow; rollbacks are in rollback.go.
package gitsync

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// DefaultPoll is how often a remote repository is polled.
const DefaultPoll = 15 * time.Second

// Config specifies which repository to follow and how to reach it.
type Config struct {
	Repo     string        // a path, file://, http://, https://, ssh://, user@host:path, or OwnRepository
	Branch   string        // defaults to the branch that HEAD names when the repository is first read
	Path     string        // the directory in the repository that holds the manifests; "" is the root
	CacheDir string        // holds gitsync's bare copy of a remote repository; safe to delete at any time
	Poll     time.Duration // the poll interval; 0 means DefaultPoll

	// CacheKey encrypts the Git objects in CacheDir. It may be nil.
	CacheKey *agekey.Key
	// ClusterKeys receives the cluster key of each commit that is loaded. It may be nil.
	ClusterKeys *clusterkey.Ring

	// Signers is a file with the keys that may sign commits. It is read again for each head. If Signers is "", commits
	// are not verified.
	Signers string

	// OpenChecks gives access to the results of CI. If it is nil, commits with spec.checks are rejected.
	OpenChecks checks.Opener

	// Origin is the cluster's own repository. It is needed if Repo is OwnRepository.
	Origin *origin.Origin

	// PollNow triggers an immediate poll of the repository, at most once per minRequestedPollInterval. It may be nil.
	PollNow <-chan struct{}

	// ClusterLock has the weight 1, and is held while a commit is stored. Any write to the Cluster makes that
	// transaction start again, and it gives up after a few attempts. So a writer that can wait takes the lock first.
	// It may be nil.
	ClusterLock *semaphore.Weighted

	// Version identifies this binary. What it would change about a commit of another version is deferred.
	Version string
	// Rewrite replaces the objects of a valid commit before they are planned. It is nil, except in a recovery drill.
	Rewrite func([]plan.Desired) ([]plan.Desired, error)

	// Watchdog is told the outcome of each poll. It may be nil.
	Watchdog *health.Watchdog
	// OnInSync is called when two polls in a row have found the same head, and that head is active. elapsed is the time
	// between them.
	OnInSync func(ctx context.Context, elapsed time.Duration) error
	// OnActivate is called just before a commit is stored, with the commit's objects and plan. It is called again if
	// the transaction conflicts. It must not block, and may be nil.
	OnActivate func(before *state.Snapshot, desired []plan.Desired, p *plan.Plan)

	// Simulator prepares the simulation of a commit that is activated or held. p is the plan that takes before to
	// desired, and deletes names the claims whose data is deleted. Simulator must not block. If Simulator is nil, no
	// effect is recorded.
	Simulator func(before *state.Snapshot, desired []plan.Desired, p *plan.Plan, deletes []string) Simulation

	// Loader caches decoded manifests by content. WarmCache requires a Loader. If Loader is nil, Follow starts with an
	// empty cache.
	Loader *load.Loader

	Token     redact.Secret // a password or an access token for http(s)
	TokenFile string        // a file with the token; it is read again for each request, so the token can be rotated

	// SSHKey is a file with a private key that has no passphrase. The default is the first of id_ed25519, id_ecdsa and
	// id_rsa that exists in ~/.ssh. If none exists, the SSH agent is used.
	SSHKey string
	// KnownHosts is a file with the host keys to accept. It defaults to ~/.ssh/known_hosts and
	// /etc/ssh/ssh_known_hosts.
	KnownHosts string

	// For sets these for a followed submodule.
	submodule string
	parent    *Config
	guard     *hostGuard // nil on the host of the cluster's repository

	// keep is gitcache.Config.Keep.
	keep func() []plumbing.Hash

	// historyTimeout, if not 0, overrides maxHistoryTime. Tests raise it, because a busy machine would exceed the
	// default.
	historyTimeout time.Duration
	// cacheLimit, if not 0, overrides gitcache.MaxBytes in tests.
	cacheLimit int64
}

// PollInterval returns Poll, or its default.
func (c Config) PollInterval() time.Duration {
	if c.Poll <= 0 {
		return DefaultPoll
	}
	return c.Poll
}

// transportKind is how a repository is reached.
type transportKind int

const (
	transportLocal transportKind = iota
	transportHTTP
	transportSSH
	transportStore
)

// OwnRepository is the location of the repository that the cluster hosts itself. The text is also shown to users.
const OwnRepository = "the cluster's own repository"

// location is a parsed Config.Repo.
type location struct {
	kind     transportKind
	dir      string // local: the absolute path
	scheme   string // HTTP only: http or https
	host     string // the host name, and the port if there is one
	path     string // the path on the server: absolute for URLs, as written for user@host:path
	user     string
	password redact.Secret
}

var (
	errNoRepo = errors.New("no repository: set --repo PATH or --repo URL, " +
		"or use --serve-git to host one in the cluster")
	scpLike = regexp.MustCompile(`^(?:([^@/\s:]+)@)?([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\]):([^:].*)$`)
)

const repoSyntaxHint = "expected a path, file://, http(s)://, ssh:// or user@host:path"

func parseLocation(repo string) (location, error) {
	switch m := scpLike.FindStringSubmatch(repo); {
	case repo == "":
		return location{}, errNoRepo
	case repo == OwnRepository:
		return location{kind: transportStore}, nil
	case strings.Contains(repo, "://"):
		return parseURL(repo)
	case strings.HasPrefix(repo, "-"), strings.Contains(repo, "::"):
		return location{}, fmt.Errorf("repository %q: %s", withoutUserinfo(repo), repoSyntaxHint)
	case m != nil && !strings.HasPrefix(m[3], "-"):
		return location{
			kind: transportSSH,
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
	return location{kind: transportLocal, dir: abs}, nil
}

func parseURL(repo string) (location, error) {
	u, err := url.Parse(repo)
	if err != nil {
		// The parser's error repeats the URL, and with it the password.
		return location{}, fmt.Errorf("repository %s: not a URL", withoutUserinfo(repo))
	}
	password, _ := u.User.Password()
	loc := location{
		host:     strings.ToLower(u.Host),
		path:     u.Path,
		user:     u.User.Username(),
		password: redact.NewSecret(password),
	}
	switch u.Scheme {
	case "file":
		if u.Host != "" && u.Host != "localhost" {
			const text = "repository %s: a file:// URL must not have a host: use file:///absolute/path"
			return location{}, fmt.Errorf(text, withoutUserinfo(repo))
		}
		return localPath(u.Path)
	case "http", "https":
		loc.kind, loc.scheme = transportHTTP, u.Scheme
	case "ssh", "git+ssh", "ssh+git":
		loc.kind = transportSSH
		if strings.HasPrefix(loc.path, "/~") {
			loc.path = loc.path[1:] // Git treats /~user as a home directory
		}
	default:
		return location{}, fmt.Errorf("repository %s: %s:// is not supported: %s",
			withoutUserinfo(repo), u.Scheme, repoSyntaxHint)
	}
	isFlag := strings.HasPrefix(loc.host, "-") || strings.HasPrefix(loc.user, "-") // ssh would parse it as a flag
	if loc.host == "" || strings.Trim(loc.path, "/") == "" || isFlag {
		return location{}, fmt.Errorf("repository %s: expected a host and a path", withoutUserinfo(repo))
	}
	return loc, nil
}

// userinfo matches credentials in a URL. It is greedy, because a password may hold slashes and at signs.
var userinfo = regexp.MustCompile(`(://)\S*@`)

// withoutUserinfo removes the credentials from all URLs in a text.
func withoutUserinfo(text string) string { return userinfo.ReplaceAllString(text, "$1") }

// pathEscaper escapes the characters that would end the path of a URL.
var pathEscaper = strings.NewReplacer("%", "%25", "#", "%23", "?", "%3F")

// String returns the location for display, without credentials.
func (l location) String() string {
	switch l.kind {
	case transportHTTP:
		return l.scheme + "://" + l.host + pathEscaper.Replace(l.path)
	case transportSSH:
		if strings.HasPrefix(l.path, "/") {
			return "ssh://" + l.host + l.path
		}
		return l.host + ":" + l.path
	case transportStore:
		return OwnRepository
	}
	return l.dir
}

// httpURL returns the URL of an HTTP(S) repository, without credentials.
func (l location) httpURL() string {
	return (&url.URL{Scheme: l.scheme, Host: l.host, Path: strings.TrimSuffix(l.path, "/")}).String()
}

// canonical returns the same string for every spelling of a repository's location.
func (l location) canonical() string {
	if l.kind == transportLocal {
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
	loc, err := parseLocation(c.Repo)
	if err != nil {
		return "", err
	}
	if _, err := c.directory(); err != nil {
		return "", err
	}
	return loc.String(), nil
}

// directory returns Path in the form that Git trees use: "" for the root, "apps/prod" for a directory.
func (c Config) directory() (string, error) {
	dir := strings.Trim(path.Clean("/"+filepath.ToSlash(c.Path)), "/")
	if strings.Contains("/"+filepath.ToSlash(c.Path)+"/", "/../") {
		return "", fmt.Errorf("--path %s: must be inside the repository", c.Path)
	}
	return dir, nil
}

// DerivedClusterID returns the name and id of a cluster whose repository declares no Cluster. It depends only on the
// repository's location, so it stays the same when the cluster is rebuilt from Git.
func DerivedClusterID(c Config) string {
	dir, _ := c.directory()
	loc, err := parseLocation(c.Repo)
	if err != nil {
		loc = location{dir: c.Repo}
	}
	return object.DeriveClusterID(loc.canonical(), dir)
}
