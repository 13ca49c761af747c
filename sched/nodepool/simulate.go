package nodepool

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// joinDivisor is the share of the needed machines that join together in a simulation, besides one. Real machines join
// one after the other, but simulating that takes too long for hundreds.
const joinDivisor = 10

// Simulate stands in for Reconcile and a provider that always works. It lets some of the machines join that are on
// their way or needed, and reports whether there were any. Call it again once the Pods have been scheduled. The new
// nodes are cordoned until then, as in Reconcile.
func Simulate(tx *state.Txn, now time.Time) (changed bool) {
	if cluster := tables.Cluster(tx); cluster == nil || !cluster.HasNodeProvider() {
		return false
	}
	p := newPass(tx, &Provider{}, now)
	for _, pool := range p.pools {
		pool.Status.Failure = nil
		for _, m := range pool.upcoming() {
			p.simulateJoin(pool, m)
			changed = true
		}
	}
	if !changed {
		changed = p.simulateScaleUp()
	}
	for _, pool := range p.pools {
		p.save(pool)
	}
	return changed
}

func (p *pass) simulateScaleUp() (changed bool) {
	added := p.estimate().added
	for _, pool := range p.pools {
		switch draining := pool.in(object.MachineDraining); {
		case added[pool] == 0:
		case len(draining) > 0:
			draining[0].Status.Phase = object.MachineRunning
		default:
			for range 1 + added[pool]/joinDivisor {
				p.simulateJoin(pool, p.simulateRequest(pool))
			}
		}
	}
	return len(added) > 0
}

func (p *pass) simulateRequest(pool *pool) *object.Machine {
	m := &object.Machine{Spec: object.MachineSpec{Pool: pool.Name}}
	isTaken := func(other *object.Machine) bool { return other.Name == m.Name }
	for n := 1; m.Name == "" || slices.ContainsFunc(pool.machines, isTaken); n++ {
		m.Name = fmt.Sprintf("%s-new-%d", pool.Name, n)
	}
	m.Status = object.MachineStatus{Phase: object.MachineJoining, Since: metav1.NewTime(p.now)}
	pool.machines = append(pool.machines, m)
	return m
}

// simulateJoin takes one step: it creates a machine's node, or opens it to Pods.
func (p *pass) simulateJoin(pool *pool, m *object.Machine) {
	ready := pool.newNode(m.Name)
	node, exists := state.Get[*corev1.Node](p, state.KeyOf(m))
	if !exists {
		ready.Spec.Unschedulable = true
		p.tx.Create(ready)
		return
	}
	node = node.DeepCopy()
	node.Spec.Unschedulable = false
	p.tx.Update(node)
	if !object.NodeReady(node) {
		node.Status = ready.Status
		p.tx.SetStatus(node)
	}
	m.Status.Phase = object.MachineRunning
}
