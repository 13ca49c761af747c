// Package operator creates and deletes the machines of node pools, on the leader. Package sched/nodepool decides, and
// stores each decision as the phase of a Machine before the provider hears of it. This package only makes the calls
// that the phases ask for. Every call may be repeated, so a new leader just continues. Start at New.
package operator

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/sched/nodepool"
	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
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

// Config configures the Operator.
type Config struct {
	Provider provider.Provider // nil if the server has none
	// NewToken creates a join token that admits one agent, under the name of a node.
	NewToken func(ctx context.Context, node string, ttl time.Duration) (string, error)
	// CAPin identifies the cluster's present CA.
	CAPin func() string
	// Watchdog is told the outcome of each list. It may be nil.
	Watchdog *health.Watchdog
}

// PromisedWork returns what the Operator reports to the Watchdog.
func (c Config) PromisedWork(view state.Reader) (all []health.Work) {
	if c.Provider == nil || tables.Level(view) < object.NodePoolsLevel {
		return nil
	}
	for pool := range state.List[*object.NodePool](view, "") {
		all = append(all, health.ListingMachines(pool.Name, listInterval))
	}
	return all
}

// poolsKey and listKey are the keys of the passes and of the lists. All other keys are those of Machines.
var (
	poolsKey = state.Key{Namespace: "pools"}
	listKey  = state.Key{Namespace: verbList}
)

// loop is the state of one term.
type loop struct {
	Config
	store   *state.Store
	metrics *Metrics
	log     *slog.Logger

	// Only passes use these.
	counts   map[series]int // as last reported
	nextPass time.Time

	mu        sync.Mutex // guards the fields below
	heard     nodepool.Provider
	attempts  map[state.Key]attempts // of the list, and of each deletion
	deletedAt map[string]time.Time
}

// New returns the controller of node pools. Call Metrics.Reset after it has run.
func New(store *state.Store, cfg Config, metrics *Metrics, log *slog.Logger) engine.Operator {
	l := &loop{
		Config:    cfg,
		store:     store,
		metrics:   metrics,
		log:       log,
		heard:     nodepool.Provider{Created: map[string]string{}, DeleteErrors: map[string]string{}},
		attempts:  map[state.Key]attempts{},
		deletedAt: map[string]time.Time{},
	}
	return engine.Operator{
		Name: "nodepools",
		Triggers: []engine.Trigger{
			engine.Each(engine.FixedKey[*object.Cluster](poolsKey)),
			engine.Each(engine.FixedKey[*object.NodePool](poolsKey)),
			engine.Each(engine.FixedKey[*object.Cluster](listKey)),
			engine.Each(engine.Self[*object.Machine]),
		},
		Next:     l.next,
		PerGroup: maxCalls,
		Recheck:  activeInterval, // the result of one call can make another one due
	}
}

func (l *loop) next(r state.Reader, key state.Key, _ time.Time) engine.Task {
	switch {
	case !l.hasWork(r):
	case key == poolsKey:
		return engine.Task{At: l.nextPass, Group: key, Do: l.pass}
	case l.Provider != nil:
		return l.nextCall(r, key)
	}
	return engine.Task{}
}

// pass updates the pools and their Machines.
func (l *loop) pass(ctx context.Context) (again time.Duration, err error) {
	started := time.Now()
	if err := l.reconcile(ctx); err != nil {
		return 0, err
	}
	again = max(restFactor*time.Since(started), l.interval())
	l.nextPass = time.Now().Add(again)
	return again, nil
}

// hasWork is true with a provider even if Git declares no pool: a rebuilt cluster may have the machines of a removed
// one.
func (l *loop) hasWork(r state.Reader) bool {
	if tables.Level(r) < object.NodePoolsLevel {
		return false
	}
	cluster := tables.Cluster(r)
	hasPools := len(cluster.Spec.NodePools) > 0 || state.Len[*object.NodePool](r) > 0
	return l.Provider != nil || cluster.HasNodeProvider() || hasPools
}

func (l *loop) reconcile(ctx context.Context) error {
	heard := l.heardSoFar()
	err := l.store.Mutate(ctx, func(tx *state.Txn) {
		l.recordProvider(tx)
		nodepool.Reconcile(tx, heard, time.Now())
	})
	if err != nil {
		return fmt.Errorf("store the machines: %w", err)
	}
	l.counts = l.metrics.count(l.store.View(), l.counts)
	return nil
}

// heardSoFar returns a copy of what the provider has said so far, or nil if there is no provider.
func (l *loop) heardSoFar() *nodepool.Provider {
	if l.Provider == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	heard := l.heard
	heard.Owner = ownerOf(l.CAPin())
	heard.Created = maps.Clone(heard.Created)
	heard.DeleteErrors = maps.Clone(heard.DeleteErrors)
	return &heard
}

func ownerOf(caPin string) string {
	sum := sha256.Sum256([]byte(caPin))
	return hex.EncodeToString(sum[:])[:object.MachineOwnerLength]
}

// recordProvider tells plans whether machines can be created.
func (l *loop) recordProvider(tx *state.Txn) {
	if l.Provider == nil {
		tables.RemoveClusterCondition(tx, object.NodeProviderConfigured)
		return
	}
	configured := metav1.Condition{Type: object.NodeProviderConfigured, Status: metav1.ConditionTrue, Reason: "FlagSet"}
	tables.SetClusterCondition(tx, configured)
}

func (l *loop) interval() time.Duration {
	for m := range state.List[*object.Machine](l.store.View(), "") {
		if m.IsUpcoming() || m.IsLeaving() {
			return activeInterval
		}
	}
	return idleInterval
}
