package gitsync_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// storeHoldingDeletions returns a store whose cluster holds commits that would delete much.
func storeHoldingDeletions(t testing.TB) *state.Store {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	kube.Default(cluster)
	cluster.Status.Level = object.Level
	cluster.Status.HoldDeletions = new(true)
	return statetest.New(t, cluster)
}

// writeMany writes n ConfigMaps to directory apps, and one beside it.
func (r repo) writeMany(n int) {
	for i := range n {
		name := fmt.Sprintf("c%d", i)
		r.write("apps/"+name+".yaml", configMap(name, "1"))
	}
	r.write("other/keep.yaml", configMap("keep", "1"))
}

func (r repo) remove(names ...string) {
	r.t.Helper()
	for _, name := range names {
		must(r.t, os.RemoveAll(filepath.Join(r.dir, name)))
	}
}

func configMaps(r state.Reader) int { return state.Len[*corev1.ConfigMap](r) }

// awaitNotApplied waits until the head is rejected or held.
func (c *cluster) awaitNotApplied(commit string) *object.Revision {
	c.t.Helper()
	return revision(c.await("refusal of "+commit, func(r state.Reader) bool {
		rev := revision(r, commit)
		return rev != nil && rev.IsRejectedOrHeld() && status(r).Head == commit
	}), commit)
}

// P3: however a commit comes to delete everything by accident, nothing is deleted, and the last good one stays active.
func TestHoldPreventsMassDeletion(t *testing.T) {
	t.Parallel()
	const many = 20
	for name, harm := range map[string]func(r repo) string{
		"emptied files": func(r repo) string {
			for i := range many {
				r.write(fmt.Sprintf("apps/c%d.yaml", i), "")
			}
			return r.commit("empty")
		},
		"an emptied directory": func(r repo) string {
			r.remove("apps")
			r.write("apps/.gitkeep", "")
			return r.commit("nothing in apps")
		},
		"git rm": func(r repo) string {
			r.git("rm", "-q", "-r", "apps")
			return r.commit("apps are gone")
		},
		"everything ignored": func(r repo) string {
			r.write(".mainstayignore", "*\n")
			return r.commit("ignore")
		},
		"a directory ignored": func(r repo) string {
			r.write(".mainstayignore", "apps/*\n")
			return r.commit("ignore")
		},
		"a force push": func(r repo) string {
			r.git("checkout", "-q", "--orphan", "new")
			r.git("rm", "-q", "-r", "-f", ".")
			r.write("a.yaml", configMap("a", "1"))
			commit := r.commit("another repository")
			r.git("branch", "-q", "-M", "new", "main")
			return commit
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRepo(t)
			r.writeMany(many)
			good := r.commit("everything")
			c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir, Branch: "main"})
			c.awaitActive(good)
			c.awaitNotApplied(harm(r))
			snap := c.store.View()
			if configMaps(snap) != many+1 || status(snap).Revision != gitsync.RevisionName(good) {
				t.Errorf("%d objects are left, and %s is active", configMaps(snap), status(snap).Revision)
			}
			if got := revision(snap, good).Status.Phase; got != object.RevisionActive {
				t.Errorf("the last good revision is %s", got)
			}
		})
	}
}

// The active commit is held under another --path. It stays active, and going back needs no confirmation.
func TestChangedPathDeletesNothing(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.writeMany(20)
	good := r.commit("everything")
	c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(good)
	c.stop()
	moved := follow(t, c.store, gitsync.Config{Repo: r.dir, Path: "other"})
	rev := moved.awaitNotApplied(good)
	if n := configMaps(c.store.View()); n != 21 || status(c.store.View()).Revision != rev.Name {
		t.Errorf("%d objects are left, and %s is active", n, status(c.store.View()).Revision)
	}
	moved.stop()
	follow(t, c.store, gitsync.Config{Repo: r.dir}).awaitActive(good)
}

func TestHeldCommitIsAppliedOnceConfirmed(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.writeMany(20)
	c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(r.commit("everything"))
	r.remove("apps")
	rev := c.awaitNotApplied(r.commit("no apps"))
	s := rev.Status
	if s.Phase != object.RevisionHeld || s.Confirm != "Delete-Objects: 20 (cluster home@main)" || s.Deleted != 20 ||
		s.ProblemsTotal != 20 ||
		s.Message != "it would delete 20 of 21 objects" {
		t.Errorf("status = %+v", s)
	}
	c.awaitNotApplied(r.commit("again\n\nDelete-Objects: 19"))
	if n := configMaps(c.awaitActive(r.commit("confirmed\n\n" + s.Confirm))); n != 1 {
		t.Errorf("%d objects are left", n)
	}
}

// There is nothing to unlock after a held commit.
func TestHeldCommitDoesNotBlockNextCommit(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.writeMany(20)
	c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(r.commit("everything"))
	r.remove("apps")
	c.awaitNotApplied(r.commit("no apps"))
	r.git("revert", "--no-edit", "HEAD")
	r.remove("apps/c1.yaml")
	if n := configMaps(c.awaitActive(r.commit("a small deletion"))); n != 20 {
		t.Errorf("%d objects are left, want 20", n)
	}
}

// A history that has nothing in common with the active one is held even if it deletes nothing.
func TestUnrelatedHistoryIsHeld(t *testing.T) {
	t.Parallel()
	for _, remote := range []bool{false, true} {
		t.Run(fmt.Sprintf("remote %v", remote), func(t *testing.T) {
			t.Parallel()
			bare, work := newBareAndClone(t)
			work.put("a", "0")
			old := work.put("a", "1")
			good := work.put("a", "2")
			work.push("main")
			config := gitsync.Config{Repo: bare.dir}
			if remote {
				config = remoteConfig(t, serveHTTP(t, bare).url(bare, ""))
			}
			c := follow(t, storeHoldingDeletions(t), config)
			c.awaitActive(good)

			// New commits, a force push back, and a branch from an old commit all share history with the active one.
			work.put("a", "3")
			several := work.put("a", "4")
			work.push("main")
			c.awaitActive(several)
			work.git("reset", "-q", "--hard", old)
			work.push("-f", "main")
			c.awaitActive(old)
			work.put("a", "5")
			aside := work.put("a", "6")
			work.push("-f", "main")
			c.awaitActive(aside)
			work.git("reset", "-q", "--hard", several)
			work.push("-f", "main")
			c.awaitActive(several)

			// A branch without a parent shares none.
			work.git("checkout", "-q", "--orphan", "new")
			work.put("a", "7")
			other := work.put("a", "8")
			work.push("-f", "new:main")
			rev := c.awaitNotApplied(other)
			why := rev.Status.Message
			if got := value(c.store.View(), "a"); got != "4" || !strings.Contains(why, "no commit in common") {
				t.Errorf("a = %q: %s", got, why)
			}
			confirmed := work.commit("start anew\n\n" + rev.Status.Confirm)
			work.push("-f", "new:main")
			if got := value(c.awaitActive(confirmed), "a"); got != "8" {
				t.Errorf("a = %q after the new history was confirmed", got)
			}
		})
	}
}

// A cluster that predates the setting deletes as it always has. Only its first revision recommends the setting.
func TestHoldIsOptInForOlderClusters(t *testing.T) {
	t.Parallel()
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	kube.Default(cluster)
	cluster.Status.Level = object.Level
	r := newRepo(t)
	r.writeMany(20)
	c := follow(t, statetest.New(t, cluster), gitsync.Config{Repo: r.dir})
	first := r.commit("everything")
	if notes := revision(c.awaitActive(first), first).Notes(); len(notes) != 1 || notes[0].Path != "mainstay.yaml" {
		t.Errorf("notes of the first revision: %v", notes)
	}
	r.remove("apps")
	second := r.commit("no apps")
	snap := c.awaitActive(second)
	if notes := revision(snap, second).Notes(); configMaps(snap) != 1 || len(notes) > 0 {
		t.Errorf("%d objects are left; notes of the second revision: %v", configMaps(snap), notes)
	}
	r.writeMany(20)
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\n"+
		"metadata: {name: home}\nspec: {holdDeletions: true}\n")
	c.awaitActive(r.commit("hold deletions"))
	r.remove("apps")
	c.awaitNotApplied(r.commit("no apps"))
	if n := configMaps(c.store.View()); n != 21 {
		t.Errorf("%d objects are left, want 21", n)
	}
}

// clearActiveRevision makes a store like one that was restored from a snapshot: no revision is active.
func (c *cluster) clearActiveRevision() {
	c.t.Helper()
	statetest.Update(c.t, c.store, func(tx *state.Txn) {
		restored := tables.Cluster(tx).DeepCopy()
		restored.Status.Revision = ""
		tx.SetStatus(restored)
	})
}

// A restored cluster goes to the branch's head, however much was deleted since the snapshot was saved. A commit that
// was held then is still held, and the last good one is active again.
func TestRestoredClusterHoldsOnlyHeldCommits(t *testing.T) {
	t.Parallel()
	for _, wasHeld := range []bool{false, true} {
		t.Run(fmt.Sprintf("held before: %v", wasHeld), func(t *testing.T) {
			t.Parallel()
			r := newRepo(t)
			r.writeMany(20)
			good := r.commit("everything")
			c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
			c.awaitActive(good)
			r.remove("apps")
			if wasHeld {
				c.awaitNotApplied(r.commit("no apps"))
			}
			c.stop()
			c.clearActiveRevision()
			if !wasHeld {
				r.commit("no apps")
			}
			restored := follow(t, c.store, gitsync.Config{Repo: r.dir})
			snap := restored.await("an active revision", func(r state.Reader) bool { return status(r).Revision != "" })
			want := map[bool]int{false: 1, true: 21}[wasHeld]
			if n := configMaps(snap); n != want || (status(snap).Revision == gitsync.RevisionName(good)) != wasHeld {
				t.Errorf("%d objects are left, want %d; %s is active", n, want, status(snap).Revision)
			}
		})
	}
}
