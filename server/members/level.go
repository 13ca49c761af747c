package members

import (
	"context"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// commonLevel returns the newest storage format level that all servers can read, including pending ones. It is 0 until
// every server has announced its level.
func commonLevel(r state.Reader) int {
	lowest := 0
	for member := range state.List[*object.Server](r, "") {
		if member.Spec.Level == 0 {
			return 0
		}
		if lowest == 0 || member.Spec.Level < lowest {
			lowest = member.Spec.Level
		}
	}
	return lowest
}

// RaiseLevel raises the cluster's storage format level whenever all servers can read a newer one, until ctx is done. If
// a token admits an older server at the same moment, that server is rejected when it asks for membership.
func (m *Members) RaiseLevel(ctx context.Context) error {
	return state.Watch[*object.Server](ctx, m.Store, func() error { return m.raiseOnce(ctx) })
}

func (m *Members) raiseOnce(ctx context.Context) error {
	if view := m.Store.View(); commonLevel(view) <= tables.Level(view) {
		return nil
	}
	err := m.Store.Mutate(ctx, func(tx *state.Txn) {
		if cluster := tables.Cluster(tx); cluster != nil && commonLevel(tx) > tables.Level(tx) {
			upgrade.RecordLevel(tx)
			tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) { s.Level = commonLevel(tx) })
			if cluster.Status.Level < containeroutput.OutputLevel && tables.Level(tx) >= containeroutput.OutputLevel {
				dropOldOutput(tx)
			}
		}
	})
	if err != nil {
		return fmt.Errorf("raise the storage format level: %w", err)
	}
	m.Log.Info("storage format level raised: servers of older versions are now rejected",
		"level", tables.Level(m.Store.View()))
	return nil
}

// dropOldOutput removes the container output that older servers have written into Revisions.
func dropOldOutput(tx *state.Txn) {
	for _, rev := range slices.Collect(state.List[*object.Revision](tx, "")) {
		tx.Require(rev) // conflict if its message has changed concurrently
		if cleaned := containeroutput.WithoutOldOutput(rev); cleaned != rev {
			tx.Update(cleaned)
			tx.SetStatus(cleaned)
		}
	}
}
