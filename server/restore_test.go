package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/recovery"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/backup"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// save saves a snapshot like `mainstay snapshot save`.
func (s *fixture) save(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "prod.mainstay")
	if _, err := s.admin().SaveSnapshot(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	return path
}

// restore replaces the fixture's data like `mainstay snapshot restore`.
func (s *fixture) restore(t *testing.T, file string) {
	t.Helper()
	s.data = filepath.Join(t.TempDir(), "restored")
	if _, err := recovery.Restore(t.Context(), file, s.data, nil); err != nil {
		t.Fatal(err)
	}
}

// activeAndConverged reports whether a commit has converged with n Pods.
func activeAndConverged(commit string, n int) func(state.Reader) bool {
	return func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return servertest.Converged(n)(r) && strings.HasPrefix(commit, cluster.Status.Revision) &&
			!object.IsRecovering(cluster)
	}
}

// The snapshot is older than the running workloads. Changed, new and unchanged Pods all keep running.
func TestRestoreOfOlderSnapshotKeepsDeclaredPods(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web, "stay.yaml": strings.ReplaceAll(web, "web", "stay"),
		"old.yaml": strings.ReplaceAll(web, "web", "old")})
	running, stop := s.startUp(t)
	until(t, running, "9 Pods run", servertest.Converged(9))
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	file, storeID := s.save(t), tables.Cluster(running.store.View()).Status.Store
	s.commit(t, map[string]string{
		"web.yaml": strings.Replace(web, "1.0", "2.0", 1),
		"new.yaml": strings.ReplaceAll(web, "web", "new"),
		"old.yaml": "# nothing any more\n",
	})
	until(t, running, "the second commit runs", activeAndConverged(s.head(t), 9))
	before := servertest.UIDs(running.store.View())
	calls := len(s.containerCalls())
	authority := running.ca.Pin()
	told := running.store.View().Version
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	s.restore(t, file)
	running, _ = s.startUp(t)
	until(t, running, "the branch's head runs", activeAndConverged(s.head(t), 9))
	if after := servertest.UIDs(running.store.View()); !slices.Equal(before, after) {
		t.Errorf("pods = %v, want %v", after, before)
	}
	if got := s.containerCalls(); len(got) != calls {
		t.Errorf("P5: the restore made these calls: %v", got[calls:])
	}
	if now := tables.Cluster(running.store.View()).Status.Store; now == storeID || now == "" {
		t.Errorf("the store's id is %q, like the saved one %q: want another", now, storeID)
	}
	if running.ca.Pin() != authority {
		t.Error("the restored cluster has another CA")
	}
	if known := running.gate.Tokens(); len(known) != 1 || !strings.Contains(token, known[0].ID) {
		t.Errorf("tokens = %v, want %s", known, token)
	}
	for _, version := range []state.Version{told, told + 100} {
		if got := s.watch(t, running, version); !strings.Contains(got, `"code":410`) {
			t.Errorf("a watch from version %d of the other store responds with %s, want 410", version, got)
		}
	}
}

// watch watches from a version on and returns the first line of the response.
func (s *fixture) watch(t *testing.T, running *server, after state.Version) string {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", s.kubeconfig(t))
	if err != nil {
		t.Fatal(err)
	}
	viewer, err := rest.HTTPClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := viewer.Get(fmt.Sprintf("https://%s/api/v1/pods?watch=1&timeoutSeconds=1&resourceVersion=%d",
		running.localAddress, after))
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK && answer.StatusCode != http.StatusGone {
		t.Fatalf("%s: %s %v", answer.Status, body, err)
	}
	return string(body)
}

// Until the repository can be read, the desired state is unknown, because the snapshot may be out of date (P3).
func TestRestoreWithoutTheRepositoryStopsNothing(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	file := s.save(t)
	s.commit(t, map[string]string{"new.yaml": strings.ReplaceAll(web, "web", "new")})
	until(t, running, "6 Pods run", activeAndConverged(s.head(t), 6))
	calls := len(s.containerCalls())
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(s.repo, s.repo+".away"); err != nil {
		t.Fatal(err)
	}
	s.restore(t, file)
	running, _ = s.startUp(t)
	until(t, running, "the node's Pods are known, and why no more is", func(r state.Reader) bool {
		return state.Len[*corev1.Pod](r) == 6 && tables.Cluster(r).Status.Error != ""
	})
	if got := s.containerCalls(); len(got) != calls {
		t.Errorf("P3: these calls were made: %v", got[calls:])
	}
	if err := os.Rename(s.repo+".away", s.repo); err != nil {
		t.Fatal(err)
	}
	until(t, running, "the branch's head runs", activeAndConverged(s.head(t), 6))
	if got := s.containerCalls(); len(got) != calls {
		t.Errorf("P5: these calls were made: %v", got[calls:])
	}
}

// The same file is restored twice. A version that clients saw after the first restore must not mean something else
// after the second.
func TestRestoreNeverReusesVersions(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	file, last := s.save(t), running.store.View().Version
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		s.restore(t, file)
		running, stop := s.startServer(t)
		if first := running.store.View().Version; first <= last {
			t.Errorf("a restored store begins at version %d, after one that was at %d", first, last)
		}
		last = running.store.View().Version
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// A restored directory takes the name and address of the first server that starts on it.
func TestRestoredServerCanBeRenamedOnce(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	s.name = "s1"
	running, stop := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return tables.Cluster(r) != nil })
	file := s.save(t)
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	s.restore(t, file)
	s.name, s.at = "s2", testport.Reserve(t).String()
	for range 2 { // the second start is an ordinary restart
		running, stop = s.startServer(t)
		until(t, running, "it is known by its name", voters("s2"))
		list, err := s.admin().Servers(t.Context())
		if err != nil || len(list) != 1 || list[0].Name != "s2" || list[0].Address != s.at || !list[0].Reachable {
			t.Errorf("servers = %+v, %v; want s2 at %s", list, err, s.at)
		}
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
	s.name = "s3"
	if _, err := s.config().bootstrapConfig(s.at).Bootstrap(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "belongs to server s2") {
		t.Errorf("renaming a server: %v", err)
	}
}

func TestSnapshotIsPrivateAndDescribesCluster(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	file := s.save(t)
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("mode = %o, want 600: it holds secrets", info.Mode().Perm())
	}
	b, err := backup.Open(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	cluster := tables.Cluster(running.store.View())
	if b.Header.Cluster != cluster.Name || b.Header.Store != cluster.Status.Store || b.Header.Commit != s.head(t) ||
		b.Counts()["Pod"] != 3 {
		t.Errorf("header %+v with %v does not say what runs", b.Header, b.Counts())
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(file), ".*")); len(left) > 0 {
		t.Errorf("left over: %v", left)
	}
}

func TestRestoreRequiresEmptyUnusedDirectory(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	file := s.save(t)
	release, err := datadir.Lock(s.data) // as a process does, before it makes its server
	if err != nil {
		t.Fatal(err)
	}
	_, err = recovery.Restore(t.Context(), file, s.data, nil)
	if err == nil || !strings.Contains(err.Error(), "in use by process") {
		t.Errorf("a directory in use: %v", err)
	}
	release()
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	_, err = recovery.Restore(t.Context(), file, s.data, nil)
	if err == nil || !strings.Contains(err.Error(), "not empty") || !strings.Contains(err.Error(), "raft") {
		t.Errorf("a directory with a store: %v", err)
	}
	empty := t.TempDir()
	_, err = recovery.Restore(t.Context(), filepath.Join(s.repo, "web.yaml"), empty, nil)
	if !errors.Is(err, backup.ErrNotBackup) {
		t.Errorf("a foreign file: %v", err)
	}
	if left, _ := os.ReadDir(empty); len(left) > 0 {
		t.Errorf("a refused restore left %v", left)
	}
}
