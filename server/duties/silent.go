package duties

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/ownservice"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// probeEvery is how often the leader checks which servers answer. Until it notices that one does not, a share of the
// Pods' new connections to the API fails.
const probeEvery = 2 * time.Second

// silentAfter is how many probes in a row a server must miss. Marking it closes the connections that Pods have to it,
// which one slow answer does not justify.
const silentAfter = 2

// markSilentServers keeps ownservice.SilentAnnotation on the servers that do not answer, until ctx ends.
func (d *Duties) markSilentServers(ctx context.Context) error {
	missed := map[string]int{}
	for {
		if err := d.Store.Await(ctx, d.needsProbes); err != nil {
			return err
		}
		probed, err := d.Raft.Servers(ctx)
		if err != nil {
			return err
		}
		for _, server := range probed {
			if missed[server.ID]++; server.Reached {
				delete(missed, server.ID)
			} else if missed[server.ID] < silentAfter {
				continue
			}
			if err := d.mark(ctx, server); err != nil {
				return fmt.Errorf("record whether server %s answers: %w", server.ID, err)
			}
		}
		select {
		case <-time.After(probeEvery):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// needsProbes reports whether Pods may be sent to another server, or are kept away from one.
func (d *Duties) needsProbes(r state.Reader) bool {
	for s := range state.List[*object.Server](r, "") {
		if s.Name != d.ID && s.Spec.Endpoint != "" || ownservice.Silent(s) {
			return true
		}
	}
	return false
}

// mark records the result of one probe, if it is new.
func (d *Duties) mark(ctx context.Context, probed raftlog.Server) error {
	outdated := func(r state.Reader) (*object.Server, bool) {
		stored, ok := state.Get[*object.Server](r, state.Key{Name: probed.ID})
		return stored, ok && ownservice.Silent(stored) == probed.Reached
	}
	if _, ok := outdated(d.Store.View()); !ok {
		return nil
	}
	if probed.Reached {
		d.Log.Info("a server answers again", "server", probed.ID)
	} else {
		d.Log.Warn("a server does not answer: Pods use the others until it does", "server", probed.ID)
	}
	_, err := d.Store.Update(ctx, func(tx *state.Txn) error {
		if stored, ok := outdated(tx); ok {
			marked := stored.DeepCopy()
			delete(marked.Annotations, ownservice.SilentAnnotation)
			if !probed.Reached {
				metav1.SetMetaDataAnnotation(&marked.ObjectMeta, ownservice.SilentAnnotation, "true")
			}
			tx.Update(marked)
		}
		return nil
	})
	return err
}
