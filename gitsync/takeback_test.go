package gitsync_test

import (
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// settled returns a cluster that takes back failed commits, and whose first commit has converged.
func settled(t *testing.T) (repo, *cluster, string) {
	r := newRepo(t)
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\n"+
		"metadata: {name: home}\nspec: {takeBackFailures: true}\n")
	good := r.put("a", "good")
	c := follow(t, guarded(t), gitsync.Config{Repo: r.dir})
	c.active(good)
	c.end(good, object.RevisionConverged)
	return r, c, good
}

// end sets a revision's final phase, as controllers/revision does.
func (c *cluster) end(commit, phase string) {
	c.t.Helper()
	statetest.Update(c.t, c.store, func(tx *state.Txn) {
		ended := revision(tx, commit).DeepCopy()
		ended.Status.Phase = phase
		if phase == object.RevisionFailed && ended.Status.Fallback != "" && ended.Status.Fallback != ended.Name {
			gitsync.TakeBack(tx, ended, time.Now())
			return
		}
		tx.SetStatus(ended)
	})
}

// expect fails the test unless a commit is in force and the ConfigMap a has its value.
func (c *cluster) expect(when, inForce, a string) {
	c.t.Helper()
	snap := c.store.View()
	if got := status(snap).Revision; got != gitsync.RevisionName(inForce) || value(snap, "a") != a {
		c.t.Errorf("%s: %s is in force and a = %q, want %s and %q",
			when, got, value(snap, "a"), gitsync.RevisionName(inForce), a)
	}
}

// passed waits until the follower has passed over a head.
func (c *cluster) passed(head string) {
	c.t.Helper()
	c.until("passing over "+head, func(r state.Reader) bool { return status(r).Head == head })
}

func TestAFailedCommitIsTakenBackWhileTheRepositoryIsAway(t *testing.T) {
	r, c, good := settled(t)
	r.write("b.yaml", configMap("b", "new"))
	bad := r.put("a", "bad")
	c.active(bad)
	must(t, os.Rename(r.dir, r.dir+".away"))
	c.end(bad, object.RevisionFailed)
	c.expect("after the failure", good, "good")
	snap := c.store.View()
	if got := revision(snap, bad).Status; !got.TakenBack || value(snap, "b") != "" {
		t.Errorf("the bad commit's status is %+v, and b = %q", got, value(snap, "b"))
	}
	if got := revision(snap, good).Status; got.Phase != object.RevisionActive || got.Changed != 1 || got.Deleted != 1 {
		t.Errorf("the good commit's status is %+v", got)
	}
	c.stop()
	must(t, os.Rename(r.dir+".away", r.dir))
	c = follow(t, c.store, gitsync.Config{Repo: r.dir}) // as a new leader does
	next := r.put("c", "1")
	c.active(next)
	c.expect("the next commit builds on the bad one", next, "bad")
	if got := revision(c.store.View(), next).Status.Fallback; got != gitsync.RevisionName(good) {
		t.Errorf("the next commit falls back to %q, want the good one", got)
	}
}

func TestANewLeaderDoesNotTryAgainWhatWasTakenBack(t *testing.T) {
	r, c, good := settled(t)
	bad := r.put("a", "bad")
	c.active(bad)
	c.end(bad, object.RevisionFailed)
	c.stop()
	registry := prometheus.NewRegistry()
	c = followWith(t, c.store, gitsync.Config{Repo: r.dir}, gitsync.NewMetrics(registry))
	const step = "mainstay_revision_activation_seconds"
	eventually(t, "the head to be read", func() bool { return measured(t, registry, step) > 0 })
	c.expect("in a new term", good, "good")

	// Nor is it retried after the branch has been elsewhere, such as after a poll of an outdated mirror.
	r.git("reset", "-q", "--hard", good)
	c.passed(good)
	r.git("reset", "-q", "--hard", bad)
	c.passed(bad)
	c.expect("after the branch came back to it", good, "good")

	c.stop()
	c.forget()
	c = follow(t, c.store, gitsync.Config{Repo: r.dir})
	c.until("a revision in force", func(r state.Reader) bool { return status(r).Revision != "" })
	c.expect("restored from a snapshot", good, "good")
}

// Each of several bad commits is tried once. If the good commit also fails after the rollback, it stays in force.
func TestTakingBackEndsAtACommitThatRan(t *testing.T) {
	r, c, good := settled(t)
	first := r.put("a", "bad")
	c.active(first)
	r.remove("a.yaml")
	second := r.commit("worse") // before the first one has failed
	c.active(second)
	c.end(second, object.RevisionFailed)
	c.expect("after two bad commits", good, "good")

	third := r.put("a", "bad again")
	if got := revision(c.active(third), good).Status.Phase; got != object.RevisionConverged {
		t.Errorf("the good revision is %s after the next commit, though it did run", got)
	}
	c.end(third, object.RevisionFailed)
	c.expect("after the third", good, "good")

	c.end(good, object.RevisionFailed)
	c.expect("after the good one fails, too", good, "good")
	fourth := r.put("a", "hopeless")
	c.active(fourth)
	if got := revision(c.store.View(), fourth).Status.Fallback; got != "" {
		t.Errorf("a commit falls back to %s, which does not run any more", got)
	}
}

// P13: nothing is lost by a commit that is taken back, even if its message has data deleted.
func TestDataThatAFailedCommitDeletesIsKept(t *testing.T) {
	t.Setenv("GIT_COMMITTER_DATE", "2026-01-01T00:00:00Z")
	r, c, good := settled(t)
	statetest.Put(t, c.store, releasedData())
	r.write("a.yaml", configMap("a", "bad"))
	bad := r.commit(request)
	if !expires(c.active(bad)) {
		t.Error("the data is kept, though the message asks to delete it")
	}
	statetest.Update(t, c.store, func(tx *state.Txn) { // times are whole seconds, and the two may share one
		earlier := revision(tx, good).DeepCopy()
		earlier.Status.ActivatedAt = revision(tx, bad).Status.ActivatedAt
		tx.SetStatus(earlier)
	})
	c.end(bad, object.RevisionFailed)
	if expires(c.store.View()) {
		t.Error("the data is still to be deleted")
	}
}

// The rollback also reverts the commit's settings, including the one that enabled it.
func TestACommitThatTurnsTakingBackOnIsTakenBack(t *testing.T) {
	r := newRepo(t)
	good := r.put("a", "good")
	c := follow(t, guarded(t), gitsync.Config{Repo: r.dir})
	c.active(good)
	c.end(good, object.RevisionConverged)
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\n"+
		"metadata: {name: home}\nspec: {takeBackFailures: true}\n")
	bad := r.put("a", "bad")
	c.active(bad)
	c.end(bad, object.RevisionFailed)
	c.expect("after the failure", good, "good")
	if cluster := tables.Cluster(c.store.View()); cluster.Spec.TakeBackFailures {
		t.Error("the setting of the bad commit is still in force")
	}
	next := r.put("a", "better")
	if got := revision(c.active(next), next).Status.Fallback; got != gitsync.RevisionName(good) {
		t.Errorf("the next commit falls back to %q, want the good one", got)
	}
}

func TestARevertOfATakenBackCommitChangesNothing(t *testing.T) {
	r, c, _ := settled(t)
	bad := r.put("a", "bad")
	c.active(bad)
	c.end(bad, object.RevisionFailed)
	r.git("revert", "--no-edit", "HEAD")
	revert := r.git("rev-parse", "HEAD")
	got := revision(c.active(revert), revert).Status
	if got.Created+got.Changed+got.Deleted > 0 || value(c.store.View(), "a") != "good" {
		t.Errorf("status = %+v", got)
	}
}

func TestNothingIsTakenBackUnlessTheRepositoryAsksForIt(t *testing.T) {
	r := newRepo(t)
	first := r.put("a", "1")
	c := follow(t, guarded(t), gitsync.Config{Repo: r.dir})
	c.active(first)
	c.end(first, object.RevisionConverged)
	second := r.put("a", "2")
	snap := c.active(second)
	if got := revision(snap, second).Status.Fallback; got != "" || state.Len[*object.LastGood](snap) > 0 {
		t.Errorf("fallback %q and %d declarations are kept", got, state.Len[*object.LastGood](snap))
	}
}
