package gitsync_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func clusterNamed(name string) string {
	return "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: " + name + "}}"
}

// followWithData starts the cluster home, which has the released data of default/data, at the repository's head.
func followWithData(t *testing.T, head string, config gitsync.Config) *cluster {
	store := storeHoldingDeletions(t)
	statetest.Put(t, store, releasedData())
	c := follow(t, store, config)
	c.awaitActive(head)
	return c
}

// outcome waits for a commit, and returns the lines that would confirm it, or what it does to the data.
func (c *cluster) outcome(commit string) string {
	c.t.Helper()
	view := c.await("head "+commit, func(r state.Reader) bool { return status(r).Head == commit })
	rev := revision(view, commit)
	switch {
	case dataExpires(view):
		return "deleted"
	case rev.IsRejectedOrHeld():
		return cmp.Or(rev.Status.Confirm, fmt.Sprint(rev.Status.Problems))
	}
	return "kept"
}

func (c *cluster) wantOutcome(commit, want string) {
	c.t.Helper()
	if got := c.outcome(commit); got != want {
		c.t.Fatalf("outcome = %q, want %q", got, want)
	}
}

const deleteData = "Delete-Volume: default/data"

func TestP13TrailerDeletesOnlyInItsCluster(t *testing.T) {
	t.Parallel()
	const scoped = deleteData + " (cluster home@main)"
	for name, tc := range map[string]struct{ otherFile, otherName, scope, want string }{
		"only cluster": {".github/workflows/mainstay.yaml", "ci", "", "deleted"},
		"unnamed":      {"test/mainstay.yaml", "test", "", scoped},
		"neighbor":     {"clusters/test/apps.yaml", "test", "", scoped},
		"named":        {"test/mainstay.yaml", "test", " (cluster home)", "deleted"},
		"other name":   {"test/mainstay.yaml", "test", " (cluster test@main)", "kept"},
		"other branch": {"test/mainstay.yaml", "test", " (cluster home@test)", "kept"},
		"other path":   {"test/mainstay.yaml", "home", " (cluster home@main:test)", "kept"},
		"same name": {
			"test/mainstay.yaml", "home", " (cluster home@main)", deleteData + " (cluster home@main:clusters/home)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRepo(t)
			r.write("clusters/home/a.yaml", configMap("a", "1"))
			r.write(tc.otherFile, clusterNamed(tc.otherName))
			c := followWithData(t, r.commit("start"), gitsync.Config{Repo: r.dir, Path: "clusters/home"})
			c.wantOutcome(r.commit("reset\n\n"+deleteData+tc.scope), tc.want)
			if strings.HasPrefix(tc.want, deleteData) {
				c.wantOutcome(r.commit("confirm\n\n"+tc.want), "deleted")
			}
		})
	}
}

func TestP9HeldTrailerIsNotDroppedSilently(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.write("clusters/home/a.yaml", configMap("a", "1"))
	r.write("test/mainstay.yaml", clusterNamed("test"))
	c := followWithData(t, r.commit("start"), gitsync.Config{Repo: r.dir, Path: "clusters/home"})
	c.wantOutcome(r.commit("reset\n\n"+deleteData), deleteData+" (cluster home@main)")
	head := r.commit("go on")
	view := c.awaitActive(head)
	if !hasNote(view, head, "was held, and this one does not confirm it") || hasNote(view, head, "repeat it") {
		t.Errorf("notes = %v, want one that suggests nothing", revision(view, head).Notes())
	}
}

func TestP13PromotedTrailerIsHeld(t *testing.T) {
	t.Parallel()
	bare, r := newBareAndClone(t)
	first := r.put("a", "1")
	r.push("main", "main:old")
	config := gitsync.Config{Repo: serveHTTP(t, bare).url(bare, ""), CacheDir: t.TempDir(), Poll: time.Second / 4}
	c := followWithData(t, first, config)
	const confirm = deleteData + " (cluster home@main)"
	head := r.commit(doGitRequest)
	r.push("main:staging")
	r.push("main")
	c.wantOutcome(head, confirm)

	head = r.commit(doGitRequest + " (cluster home)")
	r.put("a", "staging is ahead")
	r.push("main:staging")
	r.push(head + ":main")
	c.wantOutcome(head, confirm)

	head = r.commit(doGitRequest) // no other branch has this one
	r.push("main")
	c.wantOutcome(head, "deleted")

	r.commit("keep\n\nKeep-Volume: default/data")
	head = r.put("a", "in the same push")
	r.push("main")
	c.wantOutcome(head, "kept")
}

func TestP13RevertCancelsPendingDeletion(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	c := followWithData(t, r.put("a", "1"), gitsync.Config{Repo: r.dir})
	asked := r.commit(doGitRequest)
	c.wantOutcome(asked, "deleted")
	c.wantOutcome(r.commit("an empty commit is no revert"), "deleted")
	c.wantOutcome(r.commit("keep\n\nKeep-Volume: default/data (cluster other)"), "deleted")
	c.wantOutcome(r.commit("Revert\n\nThis reverts commit "+asked+"."), "kept")
	r.write("b.yaml", configMap("b", "1"))
	c.wantOutcome(r.commit(doGitRequest), "deleted")
	r.remove("b.yaml")
	c.wantOutcome(r.commit("the same files as before"), "kept")
}

func TestConfirmationMustNameOneOfSeveralClusters(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.writeMany(20)
	r.write("other/mainstay.yaml", clusterNamed("other"))
	c := followWithData(t, r.commit("start"), gitsync.Config{Repo: r.dir, Path: "apps"})
	r.remove("apps")
	r.write("apps/a.yaml", configMap("a", "1"))
	const confirm = "Delete-Objects: 20 (cluster home@main)"
	c.wantOutcome(r.commit("remove\n\nDelete-Objects: 20"), confirm)
	c.wantOutcome(r.commit("confirm\n\n"+confirm), "kept")
}

// Older servers pass the whole message to these functions.
func TestP13OlderServersDeleteNothingForScopedTrailers(t *testing.T) {
	const scope = " (cluster test@release/1)"
	for _, name := range []string{"shop/data", "shop/db_data", "shop/.", "shop/./data", "shop/db:/var/lib/"} {
		line := "Delete-Volume: " + name
		for _, suffix := range []string{scope, " (cluster test)"} {
			if slices.Equal(plan.DeletedVolumes(line), plan.DeletedVolumes(line+suffix)) {
				t.Errorf("%s deletes the volume", line+suffix)
			}
		}
	}
	if n := plan.AllowedDeletions("Delete-Objects: 3" + scope); n > 0 {
		t.Errorf("%d deletions are allowed", n)
	}
}
