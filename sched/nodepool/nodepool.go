// Package nodepool decides which machines the node pools need. It asks the real scheduler what more or fewer nodes
// would do, and records the result in the phases of Machines. It never calls a provider: package operator does
// what the phases say. Start at Reconcile.
package nodepool

import (
	"cmp"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Provider is what the leader has heard from the provider in this term.
type Provider struct {
	// Owner becomes part of the names of new machines. See object.ParseMachineName.
	Owner     string
	Listed    map[string]string // the pool of each machine in the last complete list; nil if there is none yet
	ListedAt  time.Time         // when that list was requested
	ListError string            // why the last list has failed, or ""

	Created      map[string]string // the machines whose creation has ended, with the error or ""
	Deleted      map[string]bool   // the machines whose deletion succeeded before ListedAt
	DeleteErrors map[string]string // by machine
}

// pass is one look at all pools.
type pass struct {
	state.Reader
	tx       *state.Txn
	now      time.Time
	cluster  *object.Cluster
	provider *Provider
	pools    []*pool           // in the declared order, then the removed ones
	data     map[string]string // see dataByNode; nil until it is needed
}

// pool is a NodePool with its machines. They are copies, which the pass changes and then stores.
type pool struct {
	*object.NodePool
	machines []*object.Machine
	tooSmall bool // a machine beyond the maximum would place Pods
	crowded  bool // a new machine would place Pods if the Pods of DaemonSets had their declared size
}

// Reconcile brings NodePools, Machines and their Nodes up to date. provider is nil if the leader has none.
func Reconcile(tx *state.Txn, provider *Provider, now time.Time) {
	p := newPass(tx, provider, now)
	if provider != nil && provider.Listed != nil {
		p.adoptMachines()
	}
	for _, pool := range p.pools {
		pool.machines = slices.DeleteFunc(pool.machines, func(m *object.Machine) bool { return !p.advance(pool, m) })
		p.saveMachines(pool) // trials must see that a new node is no longer cordoned
	}
	if p.canScale() {
		p.scaleUp()
	}
	p.scaleDown()
	for _, pool := range p.pools {
		p.save(pool)
	}
}

// canScale reports whether the provider works. Without a list, the cluster may have machines that it does not know.
func (p *pass) canScale() bool {
	return p.provider != nil && p.provider.Listed != nil && p.provider.ListError == ""
}

func newPass(tx *state.Txn, provider *Provider, now time.Time) *pass {
	p := &pass{Reader: tx, tx: tx, now: now}
	p.cluster, p.provider = tables.Cluster(tx), provider
	for i := range p.cluster.Spec.NodePools {
		spec := &p.cluster.Spec.NodePools[i]
		p.pool(spec.Name).declare(spec)
	}
	for stored := range state.List[*object.NodePool](tx, "") {
		p.pool(stored.Name)
	}
	for m := range state.List[*object.Machine](tx, "") {
		pool := p.pool(m.Spec.Pool)
		pool.machines = append(pool.machines, m.DeepCopy())
	}
	return p
}

// pool returns the pool of that name. One that Git does not declare may have no machines.
func (p *pass) pool(name string) *pool {
	if i := slices.IndexFunc(p.pools, func(pool *pool) bool { return pool.Name == name }); i >= 0 {
		return p.pools[i]
	}
	found := &pool{NodePool: &object.NodePool{ObjectMeta: metav1.ObjectMeta{Name: name}}}
	if stored, ok := state.Get[*object.NodePool](p, state.Key{Name: name}); ok {
		found.NodePool = stored.DeepCopy()
	}
	found.Spec.Name = name
	found.Status.Removed = p.cluster.NodePool(name) == nil
	if found.Status.Removed {
		found.Spec.Min, found.Spec.Max = 0, new(int32(0))
	}
	p.pools = append(p.pools, found)
	return found
}

// declare sets the pool's spec. A commit that changes it may have repaired the pool, so it ends the backoff.
func (pool *pool) declare(spec *object.NodePoolSpec) {
	if apiequality.Semantic.DeepEqual(&pool.Spec, spec) {
		return
	}
	if templateHash(&pool.Spec) != templateHash(spec) {
		pool.Status.Observed = nil
	}
	pool.Spec, pool.Status.Failure = *spec.DeepCopy(), nil
}

func (pool *pool) max() int { return int(ptr.Deref(pool.Spec.Max, 0)) }

func (pool *pool) joinTimeout() time.Duration {
	return durationOr(pool.Spec.JoinTimeout, object.DefaultJoinTimeout)
}

func durationOr(d *metav1.Duration, fallback time.Duration) time.Duration {
	return cmp.Or(d, &metav1.Duration{Duration: fallback}).Duration
}

// in returns the pool's machines that are in one of the phases.
func (pool *pool) in(phases ...object.MachinePhase) []*object.Machine {
	return slices.DeleteFunc(slices.Clone(pool.machines), func(m *object.Machine) bool {
		return !slices.Contains(phases, m.Status.Phase)
	})
}

func (pool *pool) upcoming() []*object.Machine {
	return pool.in(object.MachineCreating, object.MachineJoining)
}

// size counts the machines that serve the pool, or are expected to. A missing one gets as long as a new one.
func (p *pass) size(pool *pool) int {
	n := len(pool.upcoming()) + len(pool.in(object.MachineRunning))
	for _, m := range pool.in(object.MachineMissing) {
		if p.since(m.Status.Since) < pool.joinTimeout() {
			n++
		}
	}
	return n
}

// node returns a machine's node, or nil if no agent has registered as that node.
func (p *pass) node(m *object.Machine) *corev1.Node {
	if node, ok := state.Get[*corev1.Node](p, state.Key{Name: m.Name}); ok && object.NodeJoined(node) {
		return node
	}
	return nil
}

func (p *pass) since(t metav1.Time) time.Duration { return p.now.Sub(t.Time) }

func (p *pass) timestamp() metav1.Time { return metav1.NewTime(p.now.Truncate(time.Second)) }

// save writes a pool and its machines.
func (p *pass) save(pool *pool) {
	if pool.Status.Removed && len(pool.machines) == 0 {
		if pool.UID != "" {
			p.tx.Delete(pool.NodePool)
		}
		return
	}
	p.summarize(pool)
	if pool.UID == "" {
		p.tx.Create(pool.NodePool)
	} else {
		p.tx.Update(pool.NodePool)
		p.tx.SetStatus(pool.NodePool)
	}
	p.saveMachines(pool)
}

// saveMachines writes a pool's machines, and the settings of their nodes.
func (p *pass) saveMachines(pool *pool) {
	for _, m := range pool.machines {
		if _, stored := state.Get[*object.Machine](p, state.KeyOf(m)); stored {
			p.tx.SetStatus(m)
		} else {
			p.tx.Create(m)
		}
		configureNode(p.tx, state.KeyOf(m))
	}
}

// Controller returns the controller that gives nodes the labels and taints that Git declares for their pools.
func Controller() engine.Controller {
	return engine.Controller{
		Name: "node pools",
		Triggers: []engine.Trigger{
			engine.EachIgnoreStatus(func(node *corev1.Node) (state.Key, bool) {
				_, _, isMachine := object.ParseMachineName(node.Name)
				return state.KeyOf(node), isMachine
			}),
			engine.Any[*object.Cluster](engine.All[*object.Machine]),
		},
		Reconcile: func(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
			configureNode(tx, key)
			return 0, nil
		},
	}
}

func configureNode(tx *state.Txn, key state.Key) {
	node, ok := state.Get[*corev1.Node](tx, key)
	if !ok {
		return
	}
	configured := tables.WithPoolSettings(tx, node)
	if !maps.Equal(configured.Labels, node.Labels) || !maps.Equal(configured.Annotations, node.Annotations) ||
		len(configured.Spec.Taints) != len(node.Spec.Taints) {
		tx.Update(configured)
	}
}
