package members

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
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
	buf := make([]state.Change[*object.Server], 16)
	for {
		snap := m.Store.View()
		if commonLevel(snap) > tables.Level(snap) {
			if err := m.raiseOnce(ctx); err != nil {
				return err
			}
		}
		_, err := state.Changes[*object.Server](m.Store, snap.Version).Next(ctx, buf)
		if err != nil && !errors.Is(err, state.ErrCompacted) {
			return err
		}
	}
}

func (m *Members) raiseOnce(ctx context.Context) error {
	_, err := m.Store.Update(ctx, func(tx *state.Txn) error {
		if cluster := tables.Cluster(tx); cluster != nil && commonLevel(tx) > tables.Level(tx) {
			upgrade.RecordLevel(tx)
			raised := cluster.DeepCopy()
			raised.Status.Level = commonLevel(tx)
			tx.Require(cluster) // conflict if another writer has changed the status
			tx.SetStatus(raised)
			if cluster.Status.Level < object.OutputLevel && raised.Status.Level >= object.OutputLevel {
				dropOldOutput(tx)
			}
		}
		return nil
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
		if cleaned := rev.WithoutOldOutput(); cleaned != rev {
			tx.Update(cleaned)
			tx.SetStatus(cleaned)
		}
	}
}
