package server

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const namedProd = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: prod}\n"

func convergedAsProd(r state.Reader) bool {
	return servertest.Converged(3)(r) && tables.Cluster(r).Name == "prod"
}

// loseStore leaves only the id that the node has saved.
func (s *fixture) loseStore(t *testing.T, id string) {
	t.Helper()
	if err := os.RemoveAll(s.data); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(s.data, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := daemon.SaveCluster(s.data, id); err != nil {
		t.Fatal(err)
	}
}

func TestP16ClusterGetsItsNameLaterAndTouchesNoContainer(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	id := gitsync.DerivedClusterID(s.config().Git)
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	calls := len(s.containerCalls())
	s.commit(t, map[string]string{"mainstay.yaml": namedProd})
	until(t, running, "the cluster is named", convergedAsProd)
	view := running.store.View()
	revision, _ := state.Get[*object.Revision](view, state.Key{Name: tables.Cluster(view).Status.Revision})
	recommendsID := func(note object.Problem) bool { return strings.Contains(note.Message, "set spec.id: "+id) }
	if !slices.ContainsFunc(revision.Notes(), recommendsID) {
		t.Errorf("notes = %v, want one that gives the id", revision.Notes())
	}

	if err := stop(); err != nil {
		t.Fatal(err)
	}
	s.loseStore(t, id)
	running, _ = s.startUp(t)
	until(t, running, "the cluster is rebuilt", convergedAsProd)
	if cluster := tables.Cluster(running.store.View()); cluster.ID() != id || cluster.AcceptsID("prod") {
		t.Errorf("status = %+v, want the id %s for all nodes", cluster.Status, id)
	}
	if got := s.containerCalls(); len(got) != calls {
		t.Errorf("P4: these calls were made: %v", got[calls:])
	}
}

func TestRebuildFromAnotherCloneTakesIDFromFile(t *testing.T) {
	t.Parallel()
	const id = "repo-0123456789" // from another location of the repository
	s := newFixture(t, map[string]string{"web.yaml": web, "mainstay.yaml": namedProd + "spec: {id: " + id + "}\n"})
	s.loseStore(t, id)
	running, _ := s.startUp(t)
	until(t, running, "the node is accepted", convergedAsProd)
}

func TestRollbackKeepsFirstName(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	before := tables.Cluster(running.store.View())
	broken := strings.NewReplacer(
		"hello:1.0", "missing:1.0",
		"replicas: 3", "replicas: 3\n  progressDeadlineSeconds: 1",
	)
	s.commit(t, map[string]string{
		"mainstay.yaml": namedProd + "spec: {rollbackOnFailure: true}\n",
		"web.yaml":      broken.Replace(web),
	})
	until(t, running, "the commit is rolled back", func(r state.Reader) bool {
		return convergedAsProd(r) && tables.Cluster(r).Status.Revision == before.Status.Revision
	})
	if after := tables.Cluster(running.store.View()); after.ID() != before.ID() {
		t.Errorf("id = %s, want %s", after.ID(), before.ID())
	}
}
