package revision

import (
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestStatusKeepsARestoreThatCompletesMeanwhile(t *testing.T) {
	key := state.Key{Name: "one"}
	store := statetest.New(t, &object.Cluster{ObjectMeta: named("", "home")},
		&object.Revision{ObjectMeta: named("", key.Name)})
	edited := func(r state.Reader, edit func(*object.RevisionStatus)) *object.Revision {
		stored, _ := state.Get[*object.Revision](r, key)
		rev := stored.DeepCopy()
		edit(&rev.Status)
		return rev
	}
	completeRestore := sync.OnceFunc(func() {
		statetest.Update(t, store, func(tx *state.Txn) {
			tx.SetStatus(edited(tx, func(s *object.RevisionStatus) { s.Restores = make([]object.CompletedRestore, 1) }))
		})
	})
	statetest.Update(t, store, func(tx *state.Txn) {
		completeRestore()
		updateStatus(tx, tables.Cluster(tx), edited(tx, func(s *object.RevisionStatus) { s.Message = "waiting" }))
	})
	if got, _ := state.Get[*object.Revision](store.View(), key); len(got.Status.Restores) != 1 {
		t.Errorf("the status is %+v", got.Status)
	}
}
