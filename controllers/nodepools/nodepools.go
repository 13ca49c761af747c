// Package nodepools creates and deletes the machines of node pools, on the leader. Package sched/nodepool decides, and
// stores each decision as the phase of a Machine before the provider hears of it. This package only makes the calls
// that the phases ask for. Every call may be repeated, so a new leader just continues. Start at Run.
package nodepools

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/nodepools/provider"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/sched/nodepool"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// idleInterval is the time between passes. The Pods of one commit appear within it, so they are counted together.
	idleInterval = 5 * time.Second
	// activeInterval is the time between passes while a machine joins or is drained.
	activeInterval = time.Second
	// restFactor keeps the passes of a large cluster from taking more than a tenth of a core.
	restFactor = 10
)

// Config configures Run.
type Config struct {
	Provider provider.Provider // nil if the server has none
	// NewToken creates a join token that admits one agent, under the name of a node.
	NewToken func(ctx context.Context, node string, ttl time.Duration) (string, error)
	// CAPin identifies the cluster's present CA.
	CAPin func() string
}

// loop is the state of one term. Only the goroutine of Run uses it.
type loop struct {
	Config
	store   *state.Store
	metrics *Metrics
	log     *slog.Logger

	heard     nodepool.Provider
	calls     map[call]*attempts // by verb and machine
	inFlight  map[string]int     // by verb
	counts    map[series]int     // as last reported
	deletedAt map[string]time.Time
	results   chan result
	running   sync.WaitGroup
}

// Run sizes the node pools until ctx is done.
func Run(ctx context.Context, store *state.Store, cfg Config, metrics *Metrics, log *slog.Logger) error {
	l := &loop{
		Config:    cfg,
		store:     store,
		metrics:   metrics,
		log:       log,
		heard:     nodepool.Provider{Created: map[string]string{}, DeleteErrors: map[string]string{}},
		calls:     map[call]*attempts{},
		inFlight:  map[string]int{},
		deletedAt: map[string]time.Time{},
		results:   make(chan result),
	}
	ctx, cancel := context.WithCancel(ctx)
	defer metrics.machines.Reset()
	defer l.running.Wait()
	defer cancel()
	for {
		if err := store.Await(ctx, l.hasWork); err != nil {
			return err
		}
		started := time.Now()
		if err := l.reconcile(ctx); ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err != nil && !errors.Is(err, state.ErrConflict) {
			log.Warn("cannot update the node pools; retrying", "err", err)
		}
		rest := restFactor * time.Since(started)
		l.startCalls(ctx)
		l.wait(ctx, max(rest, l.interval()))
	}
}

// hasWork is true with a provider even if Git declares no pool: a rebuilt cluster may have the machines of a removed
// one.
func (l *loop) hasWork(r state.Reader) bool {
	cluster := tables.Cluster(r)
	return tables.Level(r) >= object.NodePoolsLevel && (l.Provider != nil || cluster.HasNodeProvider() ||
		len(cluster.Spec.NodePools)+state.Len[*object.NodePool](r) > 0)
}

func (l *loop) reconcile(ctx context.Context) error {
	var heard *nodepool.Provider
	if l.Provider != nil {
		heard = &l.heard
		heard.Owner = ownerOf(l.CAPin())
	}
	_, err := l.store.Update(ctx, func(tx *state.Txn) error {
		l.recordProvider(tx)
		nodepool.Reconcile(tx, heard, time.Now())
		return nil
	})
	if err != nil {
		return fmt.Errorf("store the machines: %w", err)
	}
	l.dropFinished()
	l.counts = l.metrics.count(l.store.View(), l.counts)
	return nil
}

func ownerOf(caPin string) string {
	sum := sha256.Sum256([]byte(caPin))
	return hex.EncodeToString(sum[:])[:object.MachineOwnerLength]
}

// recordProvider tells plans whether machines can be created.
func (l *loop) recordProvider(tx *state.Txn) {
	cluster := tables.Cluster(tx)
	if cluster.HasNodeProvider() == (l.Provider != nil) {
		return
	}
	changed := cluster.DeepCopy()
	apimeta.RemoveStatusCondition(&changed.Status.Conditions, object.NodeProviderConfigured)
	if l.Provider != nil {
		apimeta.SetStatusCondition(&changed.Status.Conditions, metav1.Condition{
			Type:   object.NodeProviderConfigured,
			Status: metav1.ConditionTrue,
			Reason: "FlagSet",
		})
	}
	tx.Require(cluster)
	tx.SetStatus(changed)
}

// dropFinished forgets the calls for machines that are gone.
func (l *loop) dropFinished() {
	view := l.store.View()
	maps.DeleteFunc(l.calls, func(c call, a *attempts) bool {
		if _, exists := state.Get[*object.Machine](view, state.Key{Name: c.machine}); exists || c == list || a.running {
			return false
		}
		delete(l.heard.Created, c.machine)
		delete(l.heard.DeleteErrors, c.machine)
		delete(l.deletedAt, c.machine)
		return true
	})
}

func (l *loop) interval() time.Duration {
	for m := range state.List[*object.Machine](l.store.View(), "") {
		if m.IsUpcoming() || m.IsLeaving() {
			return activeInterval
		}
	}
	return idleInterval
}

// wait records the results of calls, and starts the calls that have waited for them, until d has passed.
func (l *loop) wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		select {
		case r := <-l.results:
			l.record(r)
			l.startCalls(ctx)
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}
