package members

import (
	"context"
	"errors"
	"fmt"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// commonLevel returns the newest format level that all servers can read, including pending ones. It is 0 until every
// server has announced its level.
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

// RaiseLevel raises the cluster's format level whenever all servers can read a newer one, until ctx ends. If a token
// admits an older server at the same moment, that server is refused when it asks for membership.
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
			raised := cluster.DeepCopy()
			raised.Status.Level = commonLevel(tx)
			tx.Require(cluster) // others write its status, too
			tx.SetStatus(raised)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("raise the cluster's format level: %w", err)
	}
	m.Log.Info("all servers read a newer format: from now on older versions of Mainstay are refused",
		"level", tables.Level(m.Store.View()))
	return nil
}
