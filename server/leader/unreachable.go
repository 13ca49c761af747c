package leader

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/builtinservices"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// probeInterval is how often the leader checks which servers respond. Until the leader notices that a server is down, a
// share of the Pods' new connections to the API fails.
const probeInterval = 2 * time.Second

// unreachableThreshold is how many probes in a row a server must miss to be marked unreachable. Marking a server closes
// the Pods' connections to it, which one slow response does not justify.
const unreachableThreshold = 2

// markUnreachableServers keeps builtinservices.UnreachableAnnotation on the servers that do not respond, until ctx is
// done.
func (r *Runner) markUnreachableServers(ctx context.Context) error {
	missed := map[string]int{}
	for {
		if err := r.Store.Await(ctx, r.needsProbes); err != nil {
			return err
		}
		probed, err := r.Raft.Servers(ctx)
		if err != nil {
			return err
		}
		for _, server := range probed {
			missed[server.ID]++
			if server.Reachable {
				delete(missed, server.ID)
			} else if missed[server.ID] < unreachableThreshold {
				continue
			}
			if err := r.recordProbe(ctx, server); err != nil {
				return fmt.Errorf("record whether server %s is reachable: %w", server.ID, err)
			}
		}
		if !backoff.Sleep(ctx, probeInterval) {
			return context.Cause(ctx)
		}
	}
}

// needsProbes reports whether another server has an endpoint for Pods, or any server is marked unreachable.
func (r *Runner) needsProbes(view state.Reader) bool {
	for s := range state.List[*object.Server](view, "") {
		if s.Name != r.ID && s.Spec.Endpoint != "" || builtinservices.Unreachable(s) {
			return true
		}
	}
	return false
}

// recordProbe records the result of one probe, if it is new.
func (r *Runner) recordProbe(ctx context.Context, probed raftlog.Server) error {
	outdated := func(view state.Reader) (*object.Server, bool) {
		stored, ok := state.Get[*object.Server](view, state.Key{Name: probed.ID})
		return stored, ok && builtinservices.Unreachable(stored) == probed.Reachable
	}
	if _, ok := outdated(r.Store.View()); !ok {
		return nil
	}
	if probed.Reachable {
		r.Log.Info("server is reachable again", "server", probed.ID)
	} else {
		r.Log.Warn("server is unreachable: Pods use the other servers until it recovers", "server", probed.ID)
	}
	return r.Store.Mutate(ctx, func(tx *state.Txn) {
		if stored, ok := outdated(tx); ok {
			marked := stored.DeepCopy()
			delete(marked.Annotations, builtinservices.UnreachableAnnotation)
			if !probed.Reachable {
				metav1.SetMetaDataAnnotation(&marked.ObjectMeta, builtinservices.UnreachableAnnotation, "true")
			}
			tx.Update(marked)
		}
	})
}
