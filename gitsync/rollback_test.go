package gitsync_test

import (
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// convergedWithRollback returns a cluster that rolls back failed commits, and whose first commit has converged.
func convergedWithRollback(t *testing.T) (repo, *cluster, string) {
	r := newRepo(t)
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\n"+
		"metadata: {name: home}\nspec: {rollbackOnFailure: true}\n")
	good := r.put("a", "good")
	c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(good)
	c.finishRollout(good, object.RevisionConverged)
	return r, c, good
}

// finishRollout sets a revision's final phase, as controllers/revision does.
func (c *cluster) finishRollout(commit, phase string) {
	c.t.Helper()
	statetest.Update(c.t, c.store, func(tx *state.Txn) {
		ended := revision(tx, commit).DeepCopy()
		ended.Status.Phase = phase
		if phase == object.RevisionFailed && ended.Status.Fallback != "" && ended.Status.Fallback != ended.Name {
			gitsync.RollBack(tx, ended, nil, time.Now())
			return
		}
		tx.SetStatus(ended)
	})
}

// expectActive fails the test unless a commit is active and the ConfigMap a has its value.
func (c *cluster) expectActive(when, active, a string) {
	c.t.Helper()
	snap := c.store.View()
	if got := status(snap).Revision; got != gitsync.RevisionName(active) || value(snap, "a") != a {
		c.t.Errorf("%s: %s is active and a = %q, want %s and %q",
			when, got, value(snap, "a"), gitsync.RevisionName(active), a)
	}
}

// awaitHead waits until the follower has seen a head.
func (c *cluster) awaitHead(head string) {
	c.t.Helper()
	c.await("head "+head, func(r state.Reader) bool { return status(r).Head == head })
}

func TestRollbackWorksWithoutRepository(t *testing.T) {
	t.Parallel()
	r, c, good := convergedWithRollback(t)
	r.write("b.yaml", configMap("b", "new"))
	bad := r.put("a", "bad")
	c.awaitActive(bad)
	must(t, os.Rename(r.dir, r.dir+".away"))
	c.finishRollout(bad, object.RevisionFailed)
	c.expectActive("after the failure", good, "good")
	snap := c.store.View()
	if got := revision(snap, bad).Status; !got.RolledBack || value(snap, "b") != "" {
		t.Errorf("the bad commit's status is %+v, and b = %q", got, value(snap, "b"))
	}
	if got := revision(snap, good).Status; got.Phase != object.RevisionActive || got.Changed != 1 || got.Deleted != 1 {
		t.Errorf("the good commit's status is %+v", got)
	}
	c.stop()
	must(t, os.Rename(r.dir+".away", r.dir))
	c = follow(t, c.store, gitsync.Config{Repo: r.dir}) // as a new leader does
	next := r.put("c", "1")
	c.awaitActive(next)
	c.expectActive("the next commit builds on the bad one", next, "bad")
	if got := revision(c.store.View(), next).Status.Fallback; got != gitsync.RevisionName(good) {
		t.Errorf("the next commit falls back to %q, want the good one", got)
	}
}

func TestRollbackIsNotUndoneByNewLeader(t *testing.T) {
	t.Parallel()
	r, c, good := convergedWithRollback(t)
	bad := r.put("a", "bad")
	c.awaitActive(bad)
	c.finishRollout(bad, object.RevisionFailed)
	c.stop()
	registry := prometheus.NewRegistry()
	c = followWith(t, c.store, gitsync.Config{Repo: r.dir}, gitsync.NewMetrics(registry))
	const step = "mainstay_revision_activation_seconds"
	eventually(t, "the head to be read", func() bool { return metricValue(t, registry, step) > 0 })
	c.expectActive("in a new term", good, "good")

	// Nor is it retried after the branch has been elsewhere, such as after a poll of an outdated mirror.
	r.git("reset", "-q", "--hard", good)
	c.awaitHead(good)
	r.git("reset", "-q", "--hard", bad)
	c.awaitHead(bad)
	c.expectActive("after the branch came back to it", good, "good")

	c.stop()
	c.clearActiveRevision()
	c = follow(t, c.store, gitsync.Config{Repo: r.dir})
	c.await("an active revision", func(r state.Reader) bool { return status(r).Revision != "" })
	c.expectActive("restored from a snapshot", good, "good")
}

// Each of several bad commits is tried once. If the good commit also fails after the rollback, it stays active.
func TestRollbackStopsAtConvergedCommit(t *testing.T) {
	t.Parallel()
	r, c, good := convergedWithRollback(t)
	first := r.put("a", "bad")
	c.awaitActive(first)
	r.remove("a.yaml")
	second := r.commit("worse") // before the first one has failed
	c.awaitActive(second)
	c.finishRollout(second, object.RevisionFailed)
	c.expectActive("after two bad commits", good, "good")

	third := r.put("a", "bad again")
	if got := revision(c.awaitActive(third), good).Status.Phase; got != object.RevisionConverged {
		t.Errorf("the good revision is %s after the next commit, though it did run", got)
	}
	c.finishRollout(third, object.RevisionFailed)
	c.expectActive("after the third", good, "good")

	c.finishRollout(good, object.RevisionFailed)
	c.expectActive("after the good one fails, too", good, "good")
	fourth := r.put("a", "hopeless")
	c.awaitActive(fourth)
	if got := revision(c.store.View(), fourth).Status.Fallback; got != "" {
		t.Errorf("a commit falls back to %s, which does not run any more", got)
	}
}

// P13: nothing is lost by a commit that is rolled back, even if its message has data deleted.
func TestRollbackCancelsVolumeDeletion(t *testing.T) {
	t.Setenv("GIT_COMMITTER_DATE", "2026-01-01T00:00:00Z")
	r, c, good := convergedWithRollback(t)
	statetest.Put(t, c.store, releasedData())
	r.write("a.yaml", configMap("a", "bad"))
	bad := r.commit(doGitRequest)
	if !dataExpires(c.awaitActive(bad)) {
		t.Error("the data is kept, though the message asks to delete it")
	}
	statetest.Update(t, c.store, func(tx *state.Txn) { // times are whole seconds, and the two may share one
		earlier := revision(tx, good).DeepCopy()
		earlier.Status.ActivatedAt = revision(tx, bad).Status.ActivatedAt
		tx.SetStatus(earlier)
	})
	c.finishRollout(bad, object.RevisionFailed)
	if dataExpires(c.store.View()) {
		t.Error("the data is still to be deleted")
	}
}

// The rollback also reverts the commit's settings, including the one that enabled it.
func TestRollbackRevertsCommitThatEnabledIt(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	good := r.put("a", "good")
	c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(good)
	c.finishRollout(good, object.RevisionConverged)
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\n"+
		"metadata: {name: home}\nspec: {rollbackOnFailure: true}\n")
	bad := r.put("a", "bad")
	c.awaitActive(bad)
	c.finishRollout(bad, object.RevisionFailed)
	c.expectActive("after the failure", good, "good")
	if cluster := tables.Cluster(c.store.View()); cluster.RollsBackOnFailure() {
		t.Error("the setting of the bad commit is still active")
	}
	next := r.put("a", "better")
	if got := revision(c.awaitActive(next), next).Status.Fallback; got != gitsync.RevisionName(good) {
		t.Errorf("the next commit falls back to %q, want the good one", got)
	}
}

func TestRevertAfterRollbackChangesNothing(t *testing.T) {
	t.Parallel()
	r, c, _ := convergedWithRollback(t)
	bad := r.put("a", "bad")
	c.awaitActive(bad)
	c.finishRollout(bad, object.RevisionFailed)
	r.git("revert", "--no-edit", "HEAD")
	revert := r.git("rev-parse", "HEAD")
	got := revision(c.awaitActive(revert), revert).Status
	if got.Created+got.Changed+got.Deleted > 0 || value(c.store.View(), "a") != "good" {
		t.Errorf("status = %+v", got)
	}
}

func TestRollbackIsOffByDefault(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	first := r.put("a", "1")
	c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(first)
	c.finishRollout(first, object.RevisionConverged)
	second := r.put("a", "2")
	snap := c.awaitActive(second)
	if got := revision(snap, second).Status.Fallback; got != "" || state.Len[*object.LastGood](snap) > 0 {
		t.Errorf("fallback %q and %d declarations are kept", got, state.Len[*object.LastGood](snap))
	}
}

func TestRollbackIsEnabledByEitherNameOfTheSetting(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"rollbackOnFailure: true":  "good",
		"rollbackOnFailure: false": "bad",
		"takeBackFailures: true":   "good",
		"takeBackFailures: false":  "bad",
	} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			r := newRepo(t)
			r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\n"+
				"metadata: {name: home}\nspec: {"+setting+"}\n")
			good := r.put("a", "good")
			c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
			c.awaitActive(good)
			c.finishRollout(good, object.RevisionConverged)
			bad := r.put("a", "bad")
			c.awaitActive(bad)
			c.finishRollout(bad, object.RevisionFailed)
			c.expectActive("after the failure", map[string]string{"good": good, "bad": bad}[want], want)
		})
	}
}
