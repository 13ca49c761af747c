package server

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// revisionOf returns the revision of a commit, an empty one if there is none.
func revisionOf(r state.Reader, commit string) *object.Revision {
	for rev := range state.List[*object.Revision](r, "") {
		if rev.Spec.Commit == commit {
			return rev
		}
	}
	return &object.Revision{}
}

// A commit's image does not exist, and the repository is unreachable by the time the rollout fails.
func TestRollbackWorksWithoutRepository(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{
		"web.yaml": web,
		"mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: prod}\n" +
			"spec: {takeBackFailures: true}\n",
	})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	good, before, calls := s.head(t), servertest.UIDs(running.store.View()), len(s.containerCalls())
	broken := strings.Replace(web, "replicas: 3", "replicas: 3\n  progressDeadlineSeconds: 1", 1)
	s.commit(t, map[string]string{"web.yaml": strings.Replace(broken, "hello:1.0", "missing:1.0", 1)})
	bad := s.head(t)
	until(t, running, "the bad commit is active", func(r state.Reader) bool {
		return revisionOf(r, bad).Status.Phase != ""
	})
	if err := os.Rename(s.repo, s.repo+".away"); err != nil {
		t.Fatal(err)
	}
	until(t, running, "the good commit is active again, and runs", func(r state.Reader) bool {
		return revisionOf(r, bad).Status.RolledBack && servertest.Converged(3)(r)
	})
	view := running.store.View()
	if got := tables.Cluster(view).Status.Revision; got != revisionOf(view, good).Name {
		t.Errorf("%s is active, want %s", got, good)
	}
	if after := servertest.UIDs(view); !slices.Equal(before, after) {
		t.Errorf("Pods %q run, want %q, as before", after, before)
	}
	for _, call := range s.containerCalls()[calls:] {
		if call.Method == "StopContainer" {
			t.Errorf("what ran before was touched: %v", call)
		}
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(s.repo+".away", s.repo); err != nil {
		t.Fatal(err)
	}
	s.commit(t, map[string]string{"web.yaml": strings.Replace(web, "hello:1.0", "hello:2.0", 1)})
	running, _ = s.startUp(t)
	until(t, running, "the next commit runs", func(r state.Reader) bool {
		return revisionOf(r, s.head(t)).Status.Phase == object.RevisionConverged && servertest.Converged(3)(r)
	})
}
