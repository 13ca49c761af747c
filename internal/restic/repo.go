package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// Config describes one repository.
type Config struct {
	Target      string
	Path        string // below Target
	Password    redact.Secret
	Credentials map[string][]byte
	// CacheDir is the parent of the caches of all repositories. Without it, nothing is cached. Only one Repo at a time
	// may use a repository's cache.
	CacheDir string
	// Store is the ID of the cluster's store. It tells this cluster's snapshots and locks from those of another with
	// the same name.
	Store string
	// ReadOnly makes everything fail that would write to the target, even a lock.
	ReadOnly bool
	// Simulator is nil, except in tests that run in virtual time.
	Simulator Simulator
}

// Simulator replaces the restic program and the machine's clock.
type Simulator interface {
	Run(context.Context, *exec.Cmd) error
	Now() time.Time
}

// Repo is one restic repository, which need not exist yet. It is not safe for concurrent use.
type Repo struct {
	// Background makes restic yield CPU and disk to everything else. Leave it off while a Pod waits for the result.
	Background bool

	cfg         Config
	location    string
	localTarget string // the target's directory, if it is on this machine
	storage     storage
	rest        *restServer // nil for other backends
	cache       cache
	env         []string
	flags       []string
	files       []secretFile
	sequence    int64 // of the last snapshot that was listed or created
}

// Open checks cfg, and returns its repository. It does not contact the target. The caller must call Close.
func Open(cfg Config) (*Repo, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	r := &Repo{cfg: cfg, location: Join(cfg.Target, cfg.Path)}
	r.cache = openCache(cfg.CacheDir, r.location)
	if err := r.configure(); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (c *Config) validate() error {
	keys := slices.Collect(maps.Keys(c.Credentials))
	if err := ValidateCredentials(keys); err != nil {
		return fmt.Errorf("the Secret of spec.backups: %w", err)
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return c.credential(key) == "" })
	if err := cmp.Or(RequireCredentials(c.Target, keys), ValidateTarget(Join(c.Target, c.Path))); err != nil {
		return fmt.Errorf("spec.backups.repository: %w", err)
	}
	if c.Path == "" || c.Password.IsZero() {
		return errors.New("a repository needs a path and a password")
	}
	return nil
}

// credential drops the line break that editors and shells add to a value.
func (c *Config) credential(key string) string { return strings.TrimSpace(string(c.Credentials[key])) }

// inheritedVariables are all that restic and ssh get of this process's environment.
var inheritedVariables = []string{
	"PATH", "TMPDIR", "SSL_CERT_FILE", "SSL_CERT_DIR",
	"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy",
}

func inheritedEnvironment() []string {
	env := []string{"HOME=/nonexistent", "TZ=UTC"}
	for _, name := range inheritedVariables {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// configure sets the environment and the flags of restic. Secrets go into the former: any user can read the latter.
func (r *Repo) configure() (err error) {
	base, _ := parseTarget(r.cfg.Target)
	own, _ := parseTarget(r.location)
	r.env = append(inheritedEnvironment(), "RESTIC_PASSWORD="+r.cfg.Password.Reveal(), "RESTIC_PROGRESS_FPS=1")
	location := r.location
	switch own.backend {
	case backendLocal:
		r.storage = r.localStorage(base.url.Path, own.url.Path)
		r.localTarget, location = base.url.Path, Join(openTargetPath, r.cfg.Path)
	case backendSFTP:
		r.storage, err = r.configureSFTP(base.url, own.url)
	case backendS3:
		for _, key := range []string{keyS3ID, keyS3Secret, keyS3Token, keyS3Region} {
			r.env = append(r.env, key+"="+r.cfg.credential(key))
		}
		r.storage, err = r.configureS3(own.url)
	case backendREST:
		if user := r.cfg.credential(keyRESTUser); user != "" { // restic 0.14 takes them only from the URL
			own.url.User = url.UserPassword(user, r.cfg.credential(keyRESTPassword))
		}
		r.storage, err = r.configureREST(own.url)
		return err // each run has a relay with its own location
	}
	r.env = append(r.env, "RESTIC_REPOSITORY="+location)
	return err
}

// credentialFile returns the path of a file with a credential. It exists until Close.
func (r *Repo) credentialFile(key string) (string, error) {
	file, err := newSecretFile(r.cfg.credential(key) + "\n")
	if err != nil {
		return "", fmt.Errorf("create a file for %s: %w", key, err)
	}
	r.files = append(r.files, file)
	return file.path, nil
}

// Close deletes the files with credentials, and trims the cache.
func (r *Repo) Close() {
	for _, file := range r.files {
		file.remove()
	}
	r.cache.trim()
}

// Snapshots returns all snapshots, newest first. It returns none without an error only if it is certain that there are
// none: the target responds, and has either a repository without snapshots or no trace of one.
func (r *Repo) Snapshots(ctx context.Context) ([]Snapshot, error) {
	found, err := r.inspect(ctx)
	if err != nil {
		return nil, err
	}
	return r.loadSnapshots(ctx, found.snapshots)
}

// Prepare is like Snapshots, but creates the repository if there is none, and discards the snapshot of a Backup that
// was interrupted. It never creates the target itself.
func (r *Repo) Prepare(ctx context.Context) ([]Snapshot, error) {
	if err := r.discard(ctx, r.cache.unfinished()); err != nil {
		return nil, err
	}
	found, err := r.inspect(ctx)
	if err != nil {
		return nil, err
	}
	if found.exists {
		return r.loadSnapshots(ctx, found.snapshots)
	}
	if err := r.removeKeys(ctx, found.keys); err != nil {
		return nil, err
	}
	return nil, r.run(ctx, command{args: []string{"init"}})
}

// SkipsPruning reports whether an error of Forget is no failure: the target is append-only, or another host has a lock,
// which it releases or which expires.
func SkipsPruning(err error) bool { return errors.Is(err, errAppendOnly) || errors.Is(err, errLocked) }

// MaxForgotten is how many snapshots one run of restic deletes. Their IDs must fit into its command line.
const MaxForgotten = 1000

// Forget deletes snapshots, and all data that no other snapshot needs. See SkipsPruning for its errors.
func (r *Repo) Forget(ctx context.Context, snapshots []Snapshot) error {
	for len(snapshots) > MaxForgotten {
		if err := r.ForgetOnly(ctx, snapshots[:MaxForgotten]); err != nil {
			return err
		}
		snapshots = snapshots[MaxForgotten:]
	}
	if len(snapshots) == 0 { // an earlier call may have been interrupted
		return r.delete(ctx, nil, "prune")
	}
	return r.delete(ctx, snapshots, "forget", "--prune")
}

// ForgetOnly deletes up to MaxForgotten snapshots. It is quick, because it leaves their data to the next Forget.
func (r *Repo) ForgetOnly(ctx context.Context, snapshots []Snapshot) error {
	return r.delete(ctx, snapshots, "forget")
}

func (r *Repo) delete(ctx context.Context, snapshots []Snapshot, args ...string) error {
	if err := r.checkDeletable(ctx); err != nil {
		return err
	}
	for _, snapshot := range snapshots {
		args = append(args, snapshot.ID)
	}
	return r.runUnlocking(ctx, command{args: args})
}
