package alerts

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// replaceStore restarts the server with a store that knows of no alert, as after the restore of a snapshot.
func (f *fixture) replaceStore(id string) {
	f.stop()
	statetest.Update(f.t, f.store, func(tx *state.Txn) {
		for _, record := range slices.Collect(state.List[*object.AlertRecord](tx, "")) {
			tx.Delete(record)
		}
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Status.Store, cluster.Status.Revision = id, "first"
		tx.SetStatus(cluster)
	})
	f.start()
}

func TestP15AlertThatWasOpenAtARestoreResolves(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		f.replaceStore("original")
		f.set(check("a/web", down))
		f.wait(longEnough)
		f.expect("ops", "firing critical: a/web")

		f.set()
		f.replaceStore("restored")
		f.wait(longEnough)
		f.expect("ops", "resolved critical: a/web")
		f.restart()
		f.wait(longEnough)
		f.expect("ops")
	})
}
