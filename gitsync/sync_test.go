package gitsync_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

// commitInvalid commits a ConfigMap with an unknown field.
func (r repo) commitInvalid(name string) string {
	r.write(name+".yaml", configMap(name, "bad")+"replicas: 4\n")
	return r.commit("a mistake in " + name)
}

// P2: nothing of a commit with a mistake is applied, and the next good commit just works.
func TestRejectedCommitChangesNothing(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	c := followLocal(t, r)
	first := r.put("a", "1")
	version := c.awaitActive(first).Version
	r.write("a.yaml", configMap("a", "2"))
	bad := r.commitInvalid("b")
	rev := c.awaitRejected(bad)
	want := []object.Problem{{
		Path:    "b.yaml",
		Line:    5,
		Column:  1,
		Object:  "ConfigMap default/b",
		Field:   "replicas",
		Message: rev.Status.Problems[0].Message,
	}}
	if diff := cmp.Diff(want, rev.Status.Problems); diff != "" || rev.Status.ProblemsTotal != 1 {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
	snap := c.store.View()
	if got := status(snap); value(snap, "a") != "1" || got.Head != bad || got.Revision != gitsync.RevisionName(first) {
		t.Errorf("a = %q, status = %+v", value(snap, "a"), got)
	}
	if rev := revision(snap, first); rev.Status.Phase != object.RevisionActive {
		t.Errorf("the active revision is %s", rev.Status.Phase)
	}
	if snap.Version != version+2 { // the Revision and the Cluster's status
		t.Errorf("%d writes, want 2", snap.Version-version)
	}
	good := r.put("b", "3")
	if snap := c.awaitActive(good); value(snap, "a") != "2" || value(snap, "b") != "3" {
		t.Errorf("a = %q, b = %q", value(snap, "a"), value(snap, "b"))
	}
}

func TestResetFromRejectedCommitKeepsRevision(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	c := followLocal(t, r)
	first := r.put("a", "1")
	c.awaitActive(first)
	c.awaitRejected(r.commitInvalid("a"))
	r.git("reset", "-q", "--hard", first)
	snap := c.awaitActive(first)
	if rev := revision(snap, first); rev.Spec.Sequence != 1 {
		t.Errorf("sequence = %d: the active commit was activated again", rev.Spec.Sequence)
	}
}

// P3: neither a missing --path nor a tree without manifests deletes anything.
func TestTreeWithoutManifestsIsRejected(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(r repo){
		"the directory is gone": func(r repo) { r.git("rm", "-q", "-r", "apps"); r.write("README", "x") },
		"the manifests are":     func(r repo) { r.git("rm", "-q", "-r", "apps"); r.write("apps/README", "x") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRepo(t)
			r.write("apps/a.yaml", configMap("a", "1"))
			c := follow(t, statetest.New(t), gitsync.Config{Repo: r.dir, Path: "./apps/"})
			c.awaitActive(r.commit("a"))
			remove(r)
			c.awaitRejected(r.commit("nothing left"))
			if got := value(c.store.View(), "a"); got != "1" {
				t.Errorf("a = %q", got)
			}
		})
	}
}

func TestCommitWithoutManifestChangesWritesNoObject(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	c := followLocal(t, r)
	version := c.awaitActive(r.put("a", "1")).Version
	r.write("README.md", "words")
	commit := r.commit("docs")
	snap := c.awaitActive(commit)
	want := object.RevisionStatus{Phase: object.RevisionActive, Untouched: 1}
	got := revision(snap, commit).Status
	got.FetchedAt, got.ActivatedAt = nil, nil
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("status (-want +got):\n%s", diff)
	}
	if snap.Version > version+3 { // two Revisions and the Cluster's status
		t.Errorf("%d writes, want 3", snap.Version-version)
	}
}

// A new leader writes nothing for a head that is active. A rejected head is loaded again, and if it is rejected for the
// same reasons, nothing is written either.
func TestNewLeaderWritesNothing(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	good := r.put("a", "1")
	store := statetest.New(t)
	restart := func(step string) state.Version {
		registry := prometheus.NewRegistry()
		version := store.View().Version
		c := followWith(t, store, gitsync.Config{Repo: r.dir}, gitsync.NewMetrics(registry))
		eventually(t, step, func() bool { return metricValue(t, registry, step) > 0 })
		c.stop()
		return store.View().Version - version
	}
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	c.awaitActive(good)
	c.stop()
	if writes := restart("mainstay_revision_load_seconds"); writes != 0 {
		t.Errorf("%d writes after a restart", writes)
	}
	c = follow(t, store, gitsync.Config{Repo: r.dir})
	c.awaitRejected(r.commitInvalid("a"))
	c.stop()
	if writes := restart("mainstay_revisions_total"); writes != 0 {
		t.Errorf("%d writes after a restart on a rejected commit", writes)
	}
}

// Notifications are sent once per end time, so an upgrade that rewords a problem must not change that time.
func TestRewordedRejectionKeepsItsEndTime(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	good := r.put("a", "1")
	store := statetest.New(t)
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	c.awaitActive(good)
	bad := r.commitInvalid("a")
	old := c.awaitRejected(bad).DeepCopy()
	c.stop()
	old.Status.Problems[0].Message = "the wording of an earlier version"
	old.Status.EndedAt.Time = old.Status.EndedAt.Add(-time.Hour)
	statetest.Update(t, store, func(tx *state.Txn) { tx.SetStatus(old) })

	snap := follow(t, store, gitsync.Config{Repo: r.dir}).await("the new wording", func(r state.Reader) bool {
		return revision(r, bad).Status.Problems[0].Message != old.Status.Problems[0].Message
	})
	if got := revision(snap, bad).Status.EndedAt; !got.Equal(old.Status.EndedAt) {
		t.Errorf("ended at %s, want %s", got, old.Status.EndedAt)
	}
}

// Here one of the active commit's files is lost, so reading the commit again would fail.
func TestNewLeaderDoesNotRereadActiveCommit(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	store := statetest.New(t)
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	version := c.awaitActive(r.put("a", "1")).Version
	c.stop()
	blob := r.git("rev-parse", "HEAD:a.yaml")
	must(t, os.Remove(filepath.Join(r.dir, ".git/objects", blob[:2], blob[2:])))
	registry := prometheus.NewRegistry()
	c = followWith(t, store, gitsync.Config{Repo: r.dir}, gitsync.NewMetrics(registry))
	eventually(t, "reading", func() bool { return metricValue(t, registry, "mainstay_revision_load_seconds") > 0 })
	c.awaitActive(r.put("a", "2"))
	if errors := metricValue(t, registry, "mainstay_git_errors_total"); errors != 0 {
		t.Errorf("%d errors", errors)
	}
	if now := store.View().Version; now > version+6 {
		t.Errorf("%d writes for one commit", now-version)
	}
}

// metricValue returns the value of a counter, or the number of a histogram's observations, summed over all labels.
func metricValue(t testing.TB, registry *prometheus.Registry, name string) (n int) {
	t.Helper()
	families, err := registry.Gather()
	must(t, err)
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if family.GetName() == name {
				n += int(m.GetCounter().GetValue()) + int(m.GetHistogram().GetSampleCount())
			}
		}
	}
	return n
}

// A commit that touches 3 of many files decodes 3.
func TestSyncDecodesOnlyChangedFiles(t *testing.T) {
	t.Parallel()
	files := tier.Size(200, 2000)
	r := newRepo(t)
	for i := range files {
		r.write(fmt.Sprintf("d%d/f%d.yaml", i%20, i), configMap(fmt.Sprint("f", i), "1"))
	}
	first := r.commit("many")
	registry := prometheus.NewRegistry()
	decoded := func() int { return metricValue(t, registry, "mainstay_git_files_decoded_total") }
	c := followWith(t, statetest.New(t), gitsync.Config{Repo: r.dir}, gitsync.NewMetrics(registry))
	c.awaitActive(first)
	if n := decoded(); n != files {
		t.Errorf("%d files were decoded at first, want %d", n, files)
	}
	for _, i := range []int{3, 70, files - 1} {
		r.write(fmt.Sprintf("d%d/f%d.yaml", i%20, i), configMap(fmt.Sprint("f", i), "2"))
	}
	snap := c.awaitActive(r.commit("three"))
	if n := decoded() - files; n != 3 || value(snap, "f70") != "2" {
		t.Errorf("%d files were decoded, want 3", n)
	}
}

// Many commits in quick succession cause few activations, and the last commit becomes active.
func TestCommitBurstSyncsToLast(t *testing.T) {
	t.Parallel()
	commits := tier.Size(30, 100)
	r := newRepo(t)
	c := followLocal(t, r)
	c.awaitActive(r.put("a", "0"))
	parent, tree := r.git("rev-parse", "HEAD"), ""
	start := time.Now()
	for i := range commits {
		blob := r.hash(configMap("a", fmt.Sprint(i)))
		tree = r.tree("100644 blob " + blob + "\ta.yaml\n")
		parent = r.git("commit-tree", "-p", parent, "-m", fmt.Sprint(i), tree)
		r.git("update-ref", "refs/heads/main", parent)
	}
	snap := c.awaitActive(parent)
	took := time.Since(start)
	if got := value(snap, "a"); got != fmt.Sprint(commits-1) {
		t.Errorf("a = %q", got)
	}
	if n, limit := state.Len[*object.Revision](snap), 5+int(took/time.Second); n > limit {
		t.Errorf("%d activations in %s, want at most %d", n, took, limit)
	}
}

// hash stores a blob and returns its hash.
func (r repo) hash(content string) string {
	r.write("content", content)
	return r.git("hash-object", "-w", "content")
}

// tree stores a tree, given as `git ls-tree` prints it, and returns its hash.
func (r repo) tree(entries string) string {
	r.t.Helper()
	r.write(".git/entries", entries)
	return r.git("-c", "alias.mk=!git mktree < .git/entries", "mk")
}

// P7: each object names the commit that last changed it, and its author. This also holds for a rebuilt cluster, as far
// as the repository has history.
func TestSourcesNameTheirCommits(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	a := r.put("a", "1")
	deep := func(value string) string {
		r.write("deep/er/b.yaml", configMap("b", value))
		return r.commit("b is " + value)
	}
	b := deep("1")
	r.git("checkout", "-q", "-b", "feature")
	r.write("side.yaml", configMap("side", "1"))
	r.git("add", "-A")
	r.git("commit", "-q", "--author", "Eve <eve@example.com>", "-m", "side")
	side := r.git("rev-parse", "HEAD")
	r.git("checkout", "-q", "main")
	b2 := deep("2")
	r.git("merge", "-q", "--no-ff", "-m", "merge", "feature")
	head := r.git("rev-parse", "HEAD")
	c := followLocal(t, r)
	snap := c.awaitActive(head)
	for name, want := range map[string]string{"a": a, "b": b2, "side": side} {
		if got := sourceOf(t, snap, name).Commit; got != want {
			t.Errorf("%s comes from %s, want %s (not %s)", name, got, want, b)
		}
	}
	if got := sourceOf(t, snap, "side").Author; got != "Eve <eve@example.com>" {
		t.Errorf("author = %q", got)
	}
	r.git("mv", "a.yaml", "moved.yaml")
	snap = c.awaitActive(r.commit("move"))
	if got := sourceOf(t, snap, "a"); got.Path != "moved.yaml" || got.Commit != a {
		t.Errorf("after moving it, a comes from %s of %s", got.Path, got.Commit)
	}
	r.git("checkout", "-q", "--detach")
	first := r.put("side", "2")
	second := r.put("other", "1")
	r.git("update-ref", "refs/heads/main", second) // both together, as a push brings them
	snap = c.awaitActive(second)
	for name, want := range map[string]string{"side": first, "other": second} {
		if got := sourceOf(t, snap, name).Commit; got != want {
			t.Errorf("of two commits that came together, %s comes from %s, want %s", name, got, want)
		}
	}
}

func sourceOf(t *testing.T, r state.Reader, name string) object.SourceSpec {
	t.Helper()
	source, ok := state.Get[*object.Source](r, state.Key{Namespace: "default", Name: "configmaps." + name})
	if !ok {
		t.Fatalf("no source of %s", name)
	}
	return source.Spec
}

// The Cluster's status has several writers. A commit or an error only changes the fields that describe the repository.
func TestSyncKeepsOtherClusterStatusFields(t *testing.T) {
	t.Parallel()
	others := object.ClusterStatus{
		Store:      "s",
		Level:      object.Level,
		Conditions: []metav1.Condition{{Type: object.EvictionsPaused, Status: metav1.ConditionTrue}},
	}
	before := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}, Status: others}
	r := newRepo(t)
	c := follow(t, statetest.New(t, before), gitsync.Config{Repo: r.dir})
	check := func(after string) {
		t.Helper()
		got := status(c.store.View())
		kept := object.ClusterStatus{Store: got.Store, Level: got.Level, Conditions: got.Conditions}
		if diff := cmp.Diff(others, kept); diff != "" {
			t.Errorf("after %s (-want +got):\n%s", after, diff)
		}
	}
	first := r.put("a", "1")
	c.awaitActive(first)
	check("a good commit")
	c.awaitRejected(r.commitInvalid("a"))
	check("a bad one")
	must(t, os.Rename(r.dir, r.dir+".away"))
	eventually(t, "an error", func() bool { return status(c.store.View()).Error != "" })
	check("an error")
	must(t, os.Rename(r.dir+".away", r.dir))
	eventually(t, "the end of the error", func() bool { return status(c.store.View()).Error == "" })
	check("the end of it")
}

func TestClusterNameComesFromRepository(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: prod}\n")
	first := r.commit("cluster")
	cluster, err := gitsync.ReadCluster(t.Context(), gitsync.Config{Repo: r.dir})
	if err != nil || cluster == nil || cluster.Name != "prod" || cluster.Spec.PodCIDR == "" {
		t.Fatalf("cluster = %+v, %v", cluster, err)
	}
	c := followLocal(t, r)
	if rev := revision(c.awaitActive(first), first); rev.Status.Created != 1 {
		t.Errorf("created = %d", rev.Status.Created)
	}
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: other}\n")
	problem := c.awaitRejected(r.commit("rename")).Status.Problems[0]
	if problem.Path != "mainstay.yaml" || !strings.Contains(problem.Message, "name: prod") {
		t.Errorf("problem = %+v", problem)
	}
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {nam: other}\n")
	r.commit("typing error")
	_, err = gitsync.ReadCluster(t.Context(), gitsync.Config{Repo: r.dir})
	if err == nil || !strings.Contains(err.Error(), "mainstay.yaml:3:") {
		t.Errorf("error = %v, want an error at mainstay.yaml:3", err)
	}
	r.git("rm", "-q", "mainstay.yaml")
	r.put("a", "1")
	if cluster, err := gitsync.ReadCluster(t.Context(), gitsync.Config{Repo: r.dir}); cluster != nil || err != nil {
		t.Errorf("cluster = %v, %v", cluster, err)
	}
}

// A new cluster reads only mainstay.yaml. Its settings and other objects may refer to other files.
func TestReadClusterIgnoresReferencesToOtherFiles(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.write("mainstay.yaml", `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  compose: [{files: [compose.yaml, compose.prod.yaml]}]
  backups: {repository: "s3:https://s3.example.com/backups", secretRef: {namespace: shop, name: s3}}
  restarts: {Deployment/shop/web: "2030-01-01T12:00:00Z"}
  charts: [charts/web]
  skip: [{kind: Widget}]
  deployAnyway: [web]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, namespace: shop}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
`)
	r.commit("the Service and its namespace stand elsewhere")
	cluster, err := gitsync.ReadCluster(t.Context(), gitsync.Config{Repo: r.dir})
	if err != nil || cluster.Name != "prod" {
		t.Errorf("cluster = %+v, %v", cluster, err)
	}
}

// A manifest that is renamed to another ending is no longer read. The Revision notes this, whether the commit is active
// or rejected. The notes are an annotation, so that servers of older versions keep them.
func TestRevisionNotesSkippedFiles(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	c := followLocal(t, r)
	r.put("a", "1")
	r.write("b.yaml.txt", configMap("b", "1"))
	good := r.commit("b is set aside")
	notes := revision(c.awaitActive(good), good).Notes()
	if len(notes) != 1 || notes[0].Path != "b.yaml.txt" || !strings.Contains(notes[0].Message, "is skipped") {
		t.Errorf("notes of the good commit: %v", notes)
	}
	if notes := c.awaitRejected(r.commitInvalid("c")).Notes(); len(notes) != 1 {
		t.Errorf("notes of the rejected commit: %v", notes)
	}
	r.git("rm", "-q", "b.yaml.txt", "c.yaml")
	clean := r.commit("gone")
	if rev := revision(c.awaitActive(clean), clean); rev.Annotations["mainstay.dev/notes"] != "" {
		t.Errorf("annotations of a commit without notes: %v", rev.Annotations)
	}
}

// A ConfigMap and a Secret may hold 1 MiB of anything, as in Kubernetes. Their recorded declarations are even larger.
func TestLargestObjectsAreActivated(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	c := followLocal(t, r)
	const limit = 1<<20 - 64
	lines := strings.Repeat("\n", limit)
	secret := strings.NewReplacer("ConfigMap", "Secret", "\ndata:", "\nstringData:").Replace(configMap("s", lines))
	r.write("large.yaml", configMap("a", lines)+"---\n"+secret)
	snap := c.awaitActive(r.commit("as large as can be"))
	if got := len(value(snap, "a")); got != limit {
		t.Errorf("the ConfigMap holds %d bytes, want %d", got, limit)
	}
}

// A drill does that before it has a data directory.
func TestReadClusterOfARemoteRepositoryNeedsNoCache(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	work.commitSource("text")
	work.push("main")
	config := remoteConfig(t, serveHTTP(t, bare).url(bare, ""))
	config.CacheDir = ""
	_, err := gitsync.ReadCluster(t.Context(), config)
	must(t, err)
}
