package gitsync_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const restoreRequest = "go back\n\nRestore-Volume: default/data@v1"

// withClaim returns a repository that declares the claim default/data, and a store with its released volume v1.
func withClaim(t *testing.T) (repo, *state.Store) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	r := newRepo(t)
	r.write("claim.yaml", "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, "+
		"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}")
	return r, statetest.Run(t, state.New(statetest.Schema(), time.Now), cluster, releasedData())
}

func transferOf(r state.Reader) *object.VolumeTask {
	return tables.Transfer(r, state.Key{Namespace: "default", Name: "data"})
}

func hasNote(r state.Reader, commit, text string) bool {
	return slices.ContainsFunc(revision(r, commit).Notes(), func(p object.Problem) bool {
		return strings.Contains(p.Message, text)
	})
}

func TestRestoreVolumeTrailerAppliesOnce(t *testing.T) {
	t.Parallel()
	r, store := withClaim(t)
	rebuiltAt := r.commit(restoreRequest)
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	view := c.awaitActive(rebuiltAt)
	if transferOf(view) != nil || !hasNote(view, rebuiltAt, "a restore replaces all newer data") {
		t.Errorf("a new store has the task %v, want only a warning", transferOf(view))
	}
	asked := r.commit(restoreRequest)
	task := transferOf(c.awaitActive(asked))
	if task == nil || task.Spec.Commit != asked || task.Spec.Volume != "v1" {
		t.Fatalf("task = %v, want one of commit %s for volume v1", task, asked)
	}
	c.awaitActive(r.commit("go on"))
	statetest.Update(t, store, func(tx *state.Txn) { tx.Delete(transferOf(tx)) })
	r.git("reset", "-q", "--hard", asked)
	if transferOf(c.awaitActive(asked)) != nil {
		t.Error("going back to a commit restores again")
	}
}

// A store from an old snapshot does not know the commit, but the node does.
func TestRestoreVolumeTrailerIsRecordedOnVolume(t *testing.T) {
	t.Parallel()
	r, store := withClaim(t)
	first := r.commit("begin")
	r.git("checkout", "-q", "-b", "later")
	asked := r.commit(restoreRequest + " (cluster home@main)")
	r.git("checkout", "-q", "-")
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	c.awaitActive(first)
	statetest.Update(t, store, func(tx *state.Txn) {
		volume, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "v1"})
		volume = volume.DeepCopy()
		volume.Annotations = map[string]string{object.RestoredByAnnotation: asked}
		tx.Update(volume)
	})
	r.git("merge", "-q", "--ff-only", "later")
	if transferOf(c.awaitActive(asked)) != nil {
		t.Error("the commit restores again")
	}
}

func TestP9RestoreVolumeTrailerIsNeverIgnoredSilently(t *testing.T) {
	t.Parallel()
	r, store := withClaim(t)
	first := r.commit("begin")
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	c.awaitActive(first)
	rejected := c.awaitRejected(r.commit("oops\n\nRestore-Volume: default/data"))
	if got := rejected.Status.Problems[0].Message; !strings.Contains(got, "NAMESPACE/CLAIM@WHEN") {
		t.Errorf("problem = %q, want the syntax", got)
	}
	r.git("checkout", "-q", "-b", "push")
	r.commit(restoreRequest)
	head := r.commit("go on")
	r.git("checkout", "-q", "-")
	r.git("merge", "-q", "--ff-only", "push")
	view := c.awaitActive(head)
	if transferOf(view) != nil || !hasNote(view, head, `data@v1 (cluster home@main)" has no effect`) {
		t.Errorf("task %v, notes %v; want only a note", transferOf(view), revision(view, head).Notes())
	}
}

func TestNextCommitCancelsRestoreOfMissingBackup(t *testing.T) {
	t.Parallel()
	r, store := withClaim(t)
	first := r.commit("begin")
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	c.awaitActive(first)
	c.awaitActive(r.commit(restoreRequest))
	if transferOf(c.awaitActive(r.commit("go on"))) == nil {
		t.Fatal("a commit has cancelled a restore that may succeed")
	}
	statetest.Update(t, store, func(tx *state.Txn) {
		task := transferOf(tx).DeepCopy()
		task.Status.NotFound = true
		tx.SetStatus(task)
	})
	if transferOf(c.awaitActive(r.commit("give up"))) != nil {
		t.Error("the restore is still there")
	}
}

func TestP18RollbackCancelsOnlyRestoreThatIsAtFault(t *testing.T) {
	t.Parallel()
	for name, isAtFault := range map[string]bool{"at fault": true, "not at fault": false} {
		t.Run(name, func(t *testing.T) {
			r, store := withClaim(t)
			first := r.commit("begin")
			c := follow(t, store, gitsync.Config{Repo: r.dir})
			c.awaitActive(first)
			asked := r.commit(restoreRequest)
			c.awaitActive(asked)
			statetest.Update(t, store, func(tx *state.Txn) {
				failed := revision(tx, asked).DeepCopy()
				failed.Status.Fallback = gitsync.RevisionName(first)
				var culprits []object.Subject
				if isAtFault {
					culprits = append(culprits, object.SubjectOf(transferOf(tx)))
				}
				gitsync.RollBack(tx, failed, culprits, time.Now())
			})
			view := store.View()
			if status(view).Revision != gitsync.RevisionName(first) || (transferOf(view) == nil) != isAtFault {
				t.Errorf("revision %s is active with the task %v", status(view).Revision, transferOf(view))
			}
		})
	}
}
