package githost

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// newHost returns a Host that accepts every commit from everybody.
func newHost(t *testing.T) *Host {
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
	cluster.Name = "home"
	return New(Config{
		Origin:       origin.New(statetest.New(t, cluster)),
		Log:          slog.New(slog.DiscardHandler),
		Authenticate: func(string) (join.GitUser, error) { return join.GitUser{MayPush: true}, nil },
		ReadIndex:    func(context.Context) error { return nil },
		Leader:       func(context.Context) (string, error) { return "", nil },
		Validate: func(context.Context, gitsync.Proposal) (gitsync.DryRunResult, error) {
			return gitsync.DryRunResult{}, nil
		},
		Predict: func(context.Context, gitsync.DryRunResult) (effect.Report, error) { return effect.Report{}, nil },
	})
}

// serve returns the repository's URL.
func serve(t *testing.T, h http.Handler) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL + Path
}

// clone is a repository that the real git works in.
type clone struct {
	t    *testing.T
	dir  string
	days int // each commit is a day newer than the last
}

func newClone(t *testing.T, url string) *clone {
	c := &clone{t: t, dir: t.TempDir()}
	c.git("init -q -b main")
	c.git("remote add origin " + url)
	return c
}

func (c *clone) try(command string) (string, error) {
	cmd := exec.Command("git", strings.Fields(command)...)
	date := fmt.Sprintf("2020-01-%02dT12:00:00Z", max(c.days, 1))
	cmd.Dir = c.dir
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_DATE="+date, "GIT_COMMITTER_DATE="+date,
		"GIT_AUTHOR_NAME=A", "GIT_AUTHOR_EMAIL=a@b", "GIT_COMMITTER_NAME=A", "GIT_COMMITTER_EMAIL=a@b")
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (c *clone) git(command string) string {
	c.t.Helper()
	out, err := c.try(command)
	if err != nil {
		c.t.Fatalf("git %s: %v\n%s", command, err, out)
	}
	return out
}

func (c *clone) mustFail(command, want string) {
	c.t.Helper()
	if out, err := c.try(command); err == nil || !strings.Contains(out, want) {
		c.t.Errorf("git %s: %v, want it to fail with %q:\n%s", command, err, want, out)
	}
}

func (c *clone) commit(file, content string) {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(c.dir, file), []byte(content), 0o644); err != nil {
		c.t.Fatal(err)
	}
	c.days++
	c.git("add -A")
	c.git("commit -q -m " + file)
}

func TestPushNamesTheHostThatGoesDown(t *testing.T) {
	h := newHost(t)
	statetest.Update(t, h.Origin.Store, func(tx *state.Txn) {
		tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) { s.Branch, s.Revision = "main", "abc" })
	})
	h.Predict = func(context.Context, gitsync.DryRunResult) (effect.Report, error) {
		pods := effect.PodReport{ServicesWithoutPods: []string{"shop/web"}, DownHosts: []string{"shop.example.com"}}
		return effect.Report{Pods: pods}, nil
	}
	c := newClone(t, serve(t, h))
	c.commit("a", "1")
	if out := c.git("push origin main"); !strings.Contains(out, "Warning: This takes shop.example.com down.") {
		t.Errorf("the push prints:\n%s", out)
	}
}

func TestUnreachableCommitsCannotBeFetched(t *testing.T) {
	url := serve(t, newHost(t))
	c := newClone(t, url)
	c.commit("large", statetest.Filler(20<<10)) // so little garbage is not collected yet
	c.commit("password", "hunter2")
	c.git("push -q origin main")
	leaked := c.git("rev-parse main")
	c.git("push -qf origin main~:main")
	newClone(t, url).mustFail("fetch origin "+leaked, "not our ref")
}

func gzipped(parts ...io.Reader) *bytes.Buffer {
	var out bytes.Buffer
	z, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed) // the level is valid
	_, err := io.Copy(z, io.MultiReader(parts...))
	if err := errors.Join(err, z.Close()); err != nil {
		panic(err) // all of it is in memory
	}
	return &out
}

// JGit compresses every request that fits its buffer.
func TestGzippedPushesAndFetchesAreRead(t *testing.T) {
	host := newHost(t)
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && r.Header.Get("Content-Encoding") == "" {
			r.Header.Set("Content-Encoding", "gzip")
			r.Body = io.NopCloser(gzipped(r.Body))
		}
		host.ServeHTTP(w, r)
	}))
	ada, bob := newClone(t, url), newClone(t, url)
	ada.commit("a", "1")
	ada.git("push -q origin main")
	bob.git("pull -q origin main")
	if got, want := bob.git("rev-parse HEAD"), ada.git("rev-parse HEAD"); got != want {
		t.Errorf("the clone has %s, want %s", got, want)
	}
}

func TestGzippedRequestsAreBoundedAfterDecompression(t *testing.T) {
	repeated := func(line string) io.Reader {
		return bytes.NewReader(bytes.Repeat(packets(line), maxRequest/len(line)+1))
	}
	command := bytes.NewReader(packets(noHash+" "+someHash+" refs/heads/main\x00 report-status", ""))
	for name, tc := range map[string]struct {
		service string
		body    io.Reader
		want    string
	}{
		"fetch":    {uploadPack, gzipped(repeated("want " + someHash)), "too large"},
		"commands": {receivePack, gzipped(repeated("shallow " + someHash)), "too large"},
		"pack":     {receivePack, gzipped(command, bytes.NewReader(make([]byte, origin.MaxBytes+1))), "64 MiB"},
		"not gzip": {receivePack, strings.NewReader("0000 and more text"), "invalid header"},
	} {
		r, w := httptest.NewRequest(http.MethodPost, Path+tc.service, tc.body), httptest.NewRecorder()
		r.Header.Set("Content-Encoding", "gzip")
		if newHost(t).ServeHTTP(w, r); !strings.Contains(w.Body.String(), tc.want) {
			t.Errorf("%s: the response is %.200q, want %q", name, w.Body, tc.want)
		}
	}
}

func TestPushesWarnBeforeTheLimitUntilSpaceIsFreed(t *testing.T) {
	host := newHost(t)
	host.Origin.Limit = 100 << 10
	c := newClone(t, serve(t, host))
	push := func(command string, want bool) {
		t.Helper()
		out := c.git(command)
		conditions := tables.Cluster(host.Origin.Store.View()).Status.Conditions
		recorded := apimeta.IsStatusConditionTrue(conditions, object.RepositoryNearlyFull)
		if recorded != want || strings.Contains(out, "% of its limit") != want {
			t.Errorf("git %s: want a warning: %t; recorded: %t; git prints\n%s", command, want, recorded, out)
		}
	}
	c.commit("a", statetest.Filler(55<<10))
	push("push origin main", false)
	c.commit("b", statetest.Filler(55<<10))
	push("push origin main", true)
	c.commit("c", statetest.Filler(55<<10))
	c.mustFail("push origin main", "squash the history into one commit")
	c.git("checkout -q --orphan squashed")
	c.git("rm -qf a b")
	c.commit("d", "1")
	push("push --force origin squashed:main", false)
}
