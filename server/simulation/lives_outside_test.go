package simulation

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// outsideFaults slows down the services that a cluster calls.
type outsideFaults struct{ gitHost, receivers, registry, engines latency }

// latency delays calls. The zero value delays none, and it is safe for concurrent use.
type latency struct{ delay atomic.Int64 }

// forever makes a call hang until its caller gives up, or the fault ends.
const forever = 1000 * time.Hour

func (l *latency) set(d time.Duration) { l.delay.Store(int64(d)) }

func (l *latency) hangs() bool { return l.delay.Load() == int64(forever) }

func (l *latency) wait(ctx context.Context) error {
	for start := time.Now(); time.Since(start) < time.Duration(l.delay.Load()); {
		if !backoff.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// receiver is like receiverCalling, but obeys the fault.
func (o *outsideFaults) receiver(receive func([]byte)) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if o.receivers.hangs() {
			return dialSilent(ctx, network, address)
		}
		return receiverCalling(receive)(ctx, network, address)
	}
}

// delayedForge has no timeout of its own, so whatever waits for it waits as long as the fault lasts.
type delayedForge struct {
	*forgetest.Fake
	latency *latency
}

func (f delayedForge) Pulls(ctx context.Context) ([]forge.Pull, error) {
	if err := f.latency.wait(ctx); err != nil {
		return nil, err
	}
	return f.Fake.Pulls(ctx)
}

func (f delayedForge) Comment(ctx context.Context, pull int, text string) (string, error) {
	if err := f.latency.wait(ctx); err != nil {
		return "", err
	}
	return f.Fake.Comment(ctx, pull, text)
}

func (f delayedForge) SetStatus(ctx context.Context, commit string, status forge.Status) error {
	if err := f.latency.wait(ctx); err != nil {
		return err
	}
	return f.Fake.SetStatus(ctx, commit, status)
}

func (c *lifeCluster) openChecks(repo checks.Repository, spec object.ForgeSpec) (checks.Lister, error) {
	list, err := c.ci.Open(repo, spec)
	return func(ctx context.Context, q checks.Query) (checks.Report, error) {
		if err := c.outside.gitHost.wait(ctx); err != nil {
			return checks.Report{}, err
		}
		return list(ctx, q)
	}, err
}

// gitHost is never dialed: TestMain passes its requests to serveGitHosts.
const gitHost = "127.0.0.1:9"

// gitHosts has the *latency of each test's repositories, by their parent directory.
var gitHosts sync.Map

// useGitHost makes the servers fetch the test's repositories by HTTP, from the real git. It must be called before the
// cluster starts.
func (c *lifeCluster) useGitHost() {
	parent := filepath.Dir(c.repo)
	gitHosts.Store(parent, &c.outside.gitHost)
	c.t.Cleanup(func() { gitHosts.Delete(parent) })
	c.repo = "http://" + gitHost + c.repo
}

var gitBackend = sync.OnceValues(func() (string, error) {
	dir, err := exec.Command("git", "--exec-path").Output()
	return filepath.Join(strings.TrimSpace(string(dir)), "git-http-backend"), err
})

func serveGitHosts(r *http.Request) (*http.Response, error) {
	repo := strings.TrimSuffix(strings.TrimSuffix(r.URL.Path, "/info/refs"), "/git-upload-pack")
	fault, isKnown := gitHosts.Load(filepath.Dir(repo))
	if r.URL.Host != gitHost || !isKnown {
		return nil, http.ErrSkipAltProtocol
	}
	if err := fault.(*latency).wait(r.Context()); err != nil {
		return nil, err
	}
	backend, err := gitBackend()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Join(repo, "refs"), 0o700); err != nil { // see lifeRepo
		return nil, err
	}
	w := httptest.NewRecorder()
	handler := cgi.Handler{Path: backend, Env: []string{"GIT_PROJECT_ROOT=/", "GIT_HTTP_EXPORT_ALL=1"}}
	handler.Stderr = io.Discard
	handler.ServeHTTP(w, r)
	response := w.Result()
	response.Request = r
	return response, nil
}
