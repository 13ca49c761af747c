package gitsync_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const doGitRequest = "remove the data\n\nDelete-Volume: default/data"

// withReleasedData returns a store with the volume v1, released by the claim default/data.
func withReleasedData(t *testing.T) *state.Store {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	return statetest.Run(t, state.New(statetest.Schema(), time.Now), cluster, releasedData())
}

func releasedData() *corev1.PersistentVolume {
	released := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v1"}}
	released.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	released.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "data"}
	return released
}

// dataExpires reports whether the data is to be deleted.
func dataExpires(r state.Reader) bool {
	volume, _ := state.Get[*corev1.PersistentVolume](r, state.Key{Name: "v1"})
	_, decided := volumes.KeptUntil(volume)
	return decided
}

// A message deletes data only once. When a cluster is rebuilt at that commit, or its branch goes back to it, the claim
// may have new data (P13).
func TestDeleteVolumeTrailerAppliesOnce(t *testing.T) {
	t.Parallel()
	store := withReleasedData(t)
	r := newRepo(t)
	r.write("a.yaml", configMap("a", "1"))
	rebuiltAt := r.commit(doGitRequest)
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	if dataExpires(c.awaitActive(rebuiltAt)) {
		t.Error("a new store deletes data because of an old message")
	}
	asked := r.commit(doGitRequest)
	if !dataExpires(c.awaitActive(asked)) {
		t.Error("the data is kept, though the message asks to delete it")
	}
	got := revision(store.View(), asked).RequestedDeletions()
	if got == nil || got.String() != "DELETES THE DATA of claim default/data" {
		t.Errorf("requested deletions = %v, want claim default/data", got)
	}
	r.write("a.yaml", configMap("a", "2"))
	c.awaitActive(r.commit("go on"))
	statetest.Update(t, store, func(tx *state.Txn) { // the claim has been recreated in the meantime
		volume, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "v1"})
		volume = volume.DeepCopy()
		volume.Annotations = nil
		tx.Update(volume)
	})
	r.git("reset", "-q", "--hard", asked)
	if dataExpires(c.awaitActive(asked)) {
		t.Error("going back to a commit deletes data again")
	}
	if got := revision(store.View(), asked).RequestedDeletions(); got != nil {
		t.Errorf("after going back, requested deletions = %v, want none", got)
	}
}

// The cluster prunes old Revisions, and with them the record that their messages took effect.
func TestResetToPrunedRevisionDeletesNoData(t *testing.T) {
	r := newRepo(t)
	t.Setenv("GIT_COMMITTER_DATE", "2026-01-01T00:00:00Z")
	r.write("a.yaml", configMap("a", "1"))
	forgotten := r.commit(doGitRequest)
	t.Setenv("GIT_COMMITTER_DATE", "2026-01-02T00:00:00Z")
	r.write("a.yaml", configMap("a", "2"))
	newest := r.commit("go on")
	c := follow(t, withReleasedData(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(newest)
	r.git("reset", "-q", "--hard", forgotten)
	if dataExpires(c.awaitActive(forgotten)) {
		t.Error("an old message deletes data")
	}
}

func TestP13DeleteVolumeCountsOnlyAsTrailerOfTheHead(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.write("a.yaml", configMap("a", "1"))
	first := r.commit("start")
	c := follow(t, withReleasedData(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(first)
	expectNote := func(commit, want string) {
		t.Helper()
		view := c.awaitActive(commit)
		if dataExpires(view) {
			t.Fatalf("the data is deleted, want the note %q", want)
		}
		notes := fmt.Sprint(revision(view, commit).Notes())
		if !strings.Contains(notes, want) {
			t.Errorf("notes = %s, want %q", notes, want)
		}
	}
	const squash = "Remove the shop (#7)\n\nThe plan suggests:\n\n```\nDelete-Volume: default/data\n```\n\nNot yet."
	expectNote(r.commit(squash), "it is not a trailer")
	expectNote(r.commit("Tidy up\n\nDelete-Volume: data"), "it names no claim")
	expectNote(r.commit("Tidy up\n\nDelete-Volume: default/typo"), "deletes no volume")

	r.git("switch", "-q", "-c", "topic")
	r.commit(doGitRequest)
	head := r.commit("go on")
	r.git("update-ref", "refs/heads/main", head)
	expectNote(head, "was never the active one")
}
