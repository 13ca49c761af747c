package nodepool

import (
	"fmt"
	"slices"
	"sort"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
)

// createBackoff is how long a pool gets no machine after a failure. Meanwhile, the next pool that helps is used.
var createBackoff = backoff.Exponential{First: 10 * time.Second, Max: 10 * time.Minute}

// scaleUp requests the machines that are needed. It takes back a draining machine before it requests a new one.
func (p *pass) scaleUp() {
	e := p.estimate()
	isIdle := !slices.ContainsFunc(p.pools, func(pool *pool) bool { return e.added[pool]+len(pool.upcoming()) > 0 })
	for _, pool := range p.pools {
		draining := pool.in(object.MachineDraining)
		for i := range e.added[pool] {
			if i < len(draining) {
				p.setPhase(draining[i], object.MachineRunning, "")
			} else {
				p.request(pool, e.reason(pool))
			}
		}
		// Only a pool that cannot grow now needs another trial.
		isFull := p.size(pool) >= pool.max()
		isWanted := (isFull || pool.Status.Failure != nil) && pool.max() > 0 && e.helps(pool)
		pool.tooSmall = isFull && isWanted
		pool.crowded = pool.max() > 0 && e.isCrowded(pool)
		if isIdle && !isWanted && p.size(pool) >= int(pool.Spec.Min) {
			pool.Status.Failure = nil
		}
	}
}

func (p *pass) request(pool *pool, why string) {
	m := &object.Machine{
		ObjectMeta: metav1.ObjectMeta{
			Name: pool.Name + "-" + p.provider.Owner + "-" + rand.String(object.MachineSuffixLength),
		},
		Spec: object.MachineSpec{Pool: pool.Name, Template: templateHash(&pool.Spec)},
	}
	p.setPhase(m, object.MachineCreating, why)
	pool.machines = append(pool.machines, m)
}

// room returns how many machines a pool may get now. One that is being deleted still counts: it still costs money.
func (p *pass) room(pool *pool) int {
	if f := pool.Status.Failure; f != nil && p.since(f.At) < createBackoff.Delay(int(f.Count)) {
		return 0
	}
	return max(0, pool.max()-p.size(pool)-len(pool.in(object.MachineDeleting)))
}

// estimate works out how many machines of each pool would place the Pods that need a node.
type estimate struct {
	state.Reader
	daemons  []daemon
	pending  []*corev1.Pod
	retiring []occupancy // the nodes of pools that may have no machines; their Pods need other nodes, too

	added    map[*pool]int
	nodes    []*corev1.Node // the machines that are on their way, then the added ones
	unplaced int            // the Pods that fit nowhere even with these nodes
}

func (p *pass) estimate() *estimate {
	e := &estimate{Reader: p, added: map[*pool]int{}, retiring: p.retiring()}
	e.pending = slices.DeleteFunc(sched.UnschedulablePods(p), object.IsDaemonPod)
	e.pending = append(e.pending, successorsWithoutNode(p)...)
	for _, pool := range p.pools {
		for _, m := range pool.upcoming() {
			e.nodes = append(e.nodes, pool.newNode(m.Name))
		}
	}
	for _, pool := range p.pools {
		e.add(pool, min(int(pool.Spec.Min)-p.size(pool), p.room(pool)))
	}
	if len(e.pending)+len(e.retiring) == 0 {
		return e
	}
	e.daemons = listDaemons(p)
	e.unplaced = e.try(nil)
	// Pods that spread over zones may need the first pool again once the second has grown.
	for before := -1; e.unplaced > 0 && e.unplaced != before; {
		before = e.unplaced
		for _, pool := range p.pools {
			e.grow(pool, p.room(pool)-e.added[pool])
		}
	}
	return e
}

// grow adds the fewest machines of a pool that place as many Pods as its whole room would.
func (e *estimate) grow(pool *pool, room int) {
	room = min(room, e.unplaced)
	if room <= 0 || !e.helps(pool) {
		return
	}
	unplaced := e.try(e.newNodes(pool, room))
	n := 1 + sort.Search(room-1, func(i int) bool { return e.try(e.newNodes(pool, i+1)) <= unplaced })
	e.add(pool, n)
	e.unplaced = unplaced
}

// helps reports whether one more machine of a pool would place a Pod.
func (e *estimate) helps(pool *pool) bool {
	return e.unplaced > 0 && e.try(e.newNodes(pool, 1)) < e.unplaced
}

// isCrowded reports whether only the autoscalers of DaemonSets keep a new machine from placing a Pod.
func (e *estimate) isCrowded(pool *pool) bool {
	isScaled := slices.ContainsFunc(e.daemons, func(d daemon) bool { return d.pod != d.declared })
	if !isScaled || e.unplaced == 0 || e.helps(pool) {
		return false
	}
	unscaled := *e
	unscaled.daemons = slices.Clone(e.daemons)
	for i, d := range e.daemons {
		unscaled.daemons[i].pod = d.declared
	}
	return unscaled.helps(pool)
}

func (e *estimate) add(pool *pool, n int) {
	if n > 0 {
		e.nodes = append(e.nodes, e.newNodes(pool, n)...)
		e.added[pool] += n
	}
}

func (e *estimate) newNodes(pool *pool, n int) (nodes []*corev1.Node) {
	for i := range n {
		nodes = append(nodes, pool.newNode(fmt.Sprintf("%s/%d", pool.Name, len(e.nodes)+i))) // no node has such a name
	}
	return nodes
}

// try returns how many Pods would fit nowhere if the cluster also had some more nodes.
func (e *estimate) try(more []*corev1.Node) (unplaced int) {
	nodes := slices.Concat(e.nodes, more)
	trial := sched.NewTrial(e, nodes)
	for _, node := range nodes {
		for _, pod := range missingDaemons(e, e.daemons, node) {
			trial.Occupy(node.Name, pod)
		}
	}
	pods := slices.Clip(e.pending)
	for _, o := range e.retiring {
		pods = append(pods, trial.Vacate(o.node.Name, o.pods)...)
	}
	for _, pod := range pods {
		if trial.Place(pod) == "" {
			unplaced++
		}
	}
	return unplaced
}

func (e *estimate) reason(pool *pool) string {
	switch {
	case len(pool.machines) < int(pool.Spec.Min):
		return "the pool is below its minimum"
	case len(e.pending) > 0:
		return "Pods fit on no node"
	case len(e.retiring) > 0:
		return "the Pods of node " + e.retiring[0].node.Name + " need another node"
	}
	return "it replaces another machine"
}
