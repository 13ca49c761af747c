package gitsync_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/gitsync/verify/verifytest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// team is a cluster's repository and those of its applications, on one host.
type team struct {
	own    repo
	apps   []repo
	host   *httpHost
	config gitsync.Config
}

func appName(i int) string { return fmt.Sprint("app", i) }

// newTeam returns repositories in which Ada has signed each commit.
func newTeam(t testing.TB, apps int) *team {
	m := &team{own: newRepo(t)}
	m.host = serveHTTP(t, m.own)
	m.host.token = "hunter2"
	m.config = gitsync.Config{Repo: m.host.url(m.own, "ada:hunter2"), CacheDir: t.TempDir()}
	m.config.Poll, m.config.Loader = 50*time.Millisecond, &load.Loader{}
	var names []string
	for i := range apps {
		app := newRepo(t)
		app.release(0)
		m.own.git("-c", "protocol.file.allow=always", "submodule", "add", "../"+filepath.Base(app.dir), appName(i))
		m.apps, names = append(m.apps, app), append(names, appName(i))
	}
	followed := "follow: [" + strings.Join(names, ", ") + "]"
	m.own.write("mainstay.yaml", strings.Replace(settingsWithChecks, "checks: [test]", followed, 1))
	m.own.release(0)
	return m
}

func (r repo) release(version int) string {
	r.write("compose.yaml", fmt.Sprintf("name: own\nservices: {web: {image: app:%d}} # %s\n", version, r.dir))
	return r.publish(r.commitAside(adaKey, "release", strings.Fields(r.git("rev-list", "-1", "--all"))...))
}

func (r repo) publish(commit string) string {
	r.git("update-ref", "refs/heads/main", commit)
	return commit
}

// converge waits until a repository's commit is active, and gives it its verdict.
func (c *cluster) converge(submodule, commit string) {
	c.t.Helper()
	c.await(submodule+" at "+commit, func(r state.Reader) bool { return builds.ActiveCommit(r, submodule) == commit })
	statetest.Update(c.t, c.store, func(tx *state.Txn) {
		active := tables.LatestRevision(tx).DeepCopy()
		active.Status.Phase = object.RevisionConverged
		tx.SetStatus(active)
	})
}

func (c *cluster) awaitProblem(submodule, commit, text string) {
	c.t.Helper()
	c.await("the problem "+text, func(r state.Reader) bool {
		rev, ok := tables.RevisionOf(r, submodule, commit)
		return ok && strings.Contains(fmt.Sprint(rev.Status.Problems), text)
	})
}

func (m *team) start(t testing.TB) *cluster {
	c := follow(t, storeHoldingDeletions(t), m.config)
	c.converge("", m.own.git("rev-parse", "HEAD"))
	return c
}

// hide makes the host deny that it has some repositories.
func (m *team) hide(repos ...repo) {
	m.host.mu.Lock()
	defer m.host.mu.Unlock()
	m.host.before = func(w http.ResponseWriter, r *http.Request) bool {
		isAsked := func(hidden repo) bool { return strings.HasPrefix(r.URL.Path, "/"+filepath.Base(hidden.dir)) }
		if !slices.ContainsFunc(repos, isAsked) {
			return false
		}
		http.NotFound(w, r)
		return true
	}
}

func TestP3UnreachableRepositoriesDelayNoOther(t *testing.T) {
	t.Parallel()
	m := newTeam(t, 2)
	c := m.start(t)
	noise := rand.NewChaCha8([32]byte{})
	for submodule, r := range map[string]repo{"": m.own, "app0": m.apps[0]} {
		for range 3 { // the cache collects its garbage
			large := make([]byte, 2<<20)
			_, _ = noise.Read(large)
			r.write("large.bin", string(large))
			r.write("compose.yaml", "services: {web: {imgae: app}}\n")
			c.awaitProblem(submodule, r.commit("mistake"), "imgae")
		}
	}
	c.stop()
	m.hide(m.own, m.apps[0])
	c = follow(t, c.store, m.config)
	c.converge("app1", m.apps[1].release(1))
	view := c.await("the error", func(r state.Reader) bool { return tables.StatusOf(r, "app0").Error != "" })
	if _, ok := state.Get[*corev1.Namespace](view, state.Key{Name: "app0"}); !ok {
		t.Error("the unreachable application was deleted")
	}
	if strings.Contains(fmt.Sprint(status(view), tables.LatestRevision(view).Spec), "hunter2") {
		t.Error("P11: the token is stored")
	}

	c.stop()
	m.hide()
	m.config.CacheDir = t.TempDir() // a new leader fetches the running commits, which are behind the heads
	follow(t, c.store, m.config).converge("app1", m.apps[1].release(2))
}

func TestSignersApplyToFollowedRepositories(t *testing.T) {
	t.Parallel()
	m := newTeam(t, 1)
	m.config.Signers = verifytest.SignersFile(t, adaKey)
	app := m.apps[0]
	unsigned := app.commit("unsigned")
	c := m.start(t)
	c.awaitProblem("app0", unsigned, "sign")
	if !tables.IsMissing(c.store.View(), "app0") {
		t.Fatal("the first revision has taken an unsigned commit")
	}
	old := app.release(1)
	c.converge("app0", old)
	c.awaitProblem("app0", app.commit("unsigned"), "sign")
	c.converge("app0", app.release(2))
	c.awaitProblem("app0", app.publish(old), "replay")

	app.git("branch", "other", unsigned)
	m.own.git("config", "--file", ".gitmodules", "submodule.app0.branch", "other")
	c.awaitProblem("", m.own.release(1), "submodule app0")
}

func TestP11TokenGoesToNoOtherHostOfASubmodule(t *testing.T) {
	t.Parallel()
	m := newTeam(t, 1)
	other := serveHTTP(t, m.apps[0])
	other.before = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("Authorization") != "" {
			t.Error("the other host got credentials")
		}
		return false
	}
	setURL := func(url string) string {
		m.own.git("config", "--file", ".gitmodules", "submodule.app0.url", url)
		return m.own.commit("move")
	}
	m.config.Token = redact.NewSecret("hunter2")
	setURL(other.url(m.apps[0], ""))
	c := m.start(t)
	c.converge("app0", m.apps[0].release(1))
	c.awaitProblem("", setURL(m.apps[0].dir), "a local repository")
	c.awaitProblem("", setURL(other.url(m.apps[0], "ada:secret")), "credentials")
}

func TestQuietFollowedRepositoryGetsOnlyLookUps(t *testing.T) {
	t.Parallel()
	m := newTeam(t, 3)
	m.config.Poll = time.Hour
	poll := make(chan struct{})
	m.config.PollNow = poll
	c := m.start(t)
	commits := []string{m.apps[0].release(1), m.apps[1].release(1), m.apps[2].release(1)}
	poll <- struct{}{}
	for range commits {
		view := c.await("a rollout", func(r state.Reader) bool {
			return tables.LatestRevision(r).Status.Phase == object.RevisionActive
		})
		c.converge(tables.LatestRevision(view).Spec.Submodule, tables.LatestRevision(view).Spec.Commit)
	}
	var quiet atomic.Int64
	m.host.mu.Lock()
	m.host.before = func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasPrefix(r.URL.Path, "/"+filepath.Base(m.apps[2].dir)) && !bodyContains(r, "command=ls-refs") {
			quiet.Add(1)
		}
		return false
	}
	m.host.mu.Unlock()
	commit := m.apps[0].release(2)
	poll <- struct{}{}
	c.converge("app0", commit)
	if quiet.Load() > 0 {
		t.Errorf("a quiet repository got %d requests other than look-ups", quiet.Load())
	}
}

// BenchmarkFiftyFollowed reports the time from a webhook until the pushed commit is active, and the CPU time at rest.
// That includes the HTTP server of the Git host, but not its Git processes.
func BenchmarkFiftyFollowed(b *testing.B) {
	m := newTeam(b, 50)
	poll := make(chan struct{})
	m.config.Poll, m.config.PollNow = 0, poll
	c := m.start(b)
	const rounds = 25
	push := func(submodule string, r repo, version int) time.Duration {
		time.Sleep(1500 * time.Millisecond) // the limit on webhooks
		commit, start := r.release(version), time.Now()
		poll <- struct{}{}
		c.converge(submodule, commit)
		return time.Since(start)
	}
	cpuTime := func() time.Duration {
		var usage syscall.Rusage
		must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	for b.Loop() {
		var own, followed time.Duration
		for i := range rounds {
			own += push("", m.own, i+1)
			followed += push(appName(2*i), m.apps[2*i], 1)
		}
		time.Sleep(gitsync.DefaultPoll / 2)
		before, lookUps := cpuTime(), m.host.lookUps.Load()
		time.Sleep(4 * gitsync.DefaultPoll)
		b.ReportMetric(100*(cpuTime()-before).Seconds()/(4*gitsync.DefaultPoll).Seconds(), "idle-%core")
		b.ReportMetric(float64(m.host.lookUps.Load()-lookUps)/4, "look-ups/poll")
		b.ReportMetric(own.Seconds()*1000/rounds, "own-ms")
		b.ReportMetric(followed.Seconds()/own.Seconds(), "followed/own")
	}
}

func TestP9UnusableChecksRejectTheCommitThatAddsASubmodule(t *testing.T) {
	m := newTeam(t, 1)
	m.config.OpenChecks = func(checks.Repository, object.ForgeSpec) (checks.Lister, error) {
		return nil, errors.New("unknown Git host")
	}
	c := m.start(t)
	m.own.git("-c", "protocol.file.allow=always", "submodule", "add", "../"+filepath.Base(m.apps[0].dir), "new")
	m.own.write("mainstay.yaml", strings.Replace(settingsWithChecks, "[test]", "[test]\n  follow: [app0, new]", 1))
	c.awaitProblem("", m.own.release(1), "cannot take effect: unknown Git host")
}
