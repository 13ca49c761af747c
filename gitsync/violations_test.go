package gitsync_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
)

func TestActiveCommitThatViolatesANewPolicyStaysActive(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: x}\nspec:\n  containers: [{name: app, image: app}]\n"
	r := newRepo(t)
	r.write("pod.yaml", pod+"  hostPID: true\n")
	first := r.commit("first")
	c := followLocal(t, r)
	c.awaitActive(first)
	c.stop()

	minimum, _, err := load.MinimumFlags{PodSecurity: "baseline"}.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c = follow(t, c.store, gitsync.Config{Repo: r.dir, Loader: &load.Loader{Minimum: minimum}})
	view := c.await("the violation is recorded", func(r state.Reader) bool {
		return len(revision(r, first).Violations()) > 0
	})
	if got := revision(view, first).Violations()[0]; got.Path != "pod.yaml" || got.Line != 6 {
		t.Errorf("violation %v, want one at pod.yaml:6", got)
	}

	rejected := c.awaitRejected(r.put("unrelated", "1"))
	if got := rejected.Status.Problems[0]; got.Field != "spec.hostPID" {
		t.Errorf("the next commit has the problem %v", got)
	}
	r.git("reset", "--hard", first)
	view = c.await("the branch is back", func(r state.Reader) bool { return status(r).Head == first })
	if rev := revision(view, first); rev.Status.Phase != object.RevisionActive || status(view).Revision != rev.Name {
		t.Errorf("the first commit is %s, and %s is active", rev.Status.Phase, status(view).Revision)
	}

	r.write("pod.yaml", pod)
	fixed := r.commit("fix")
	if got := revision(c.awaitActive(fixed), fixed).Violations(); got != nil {
		t.Errorf("the fix has violations: %v", got)
	}
}
