package nodepool

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// missingTimeout is how long the node of a missing machine may take to report back. It is as long as a rebuilt
	// cluster adopts Pods.
	missingTimeout = 24 * time.Hour
	// notReadyTimeout is how long a node may be down before its machine is deleted, as in the cluster autoscaler.
	notReadyTimeout = 20 * time.Minute
	// daemonTimeout is how long a Ready node waits for the Pods of DaemonSets before it takes other Pods.
	daemonTimeout = 10 * time.Second
)

// adoptMachines records the machines that the provider lists and the store does not know. advance finds their phases.
func (p *pass) adoptMachines() {
	for _, name := range slices.Sorted(maps.Keys(p.provider.Listed)) {
		poolName, _, isMachine := object.ParseMachineName(name)
		if !isMachine {
			poolName = p.provider.Listed[name]
		}
		_, known := state.Get[*object.Machine](p, state.Key{Name: name})
		if known || len(validation.IsDNS1123Label(name))+len(validation.IsDNS1123Label(poolName)) > 0 {
			continue
		}
		pool := p.pool(poolName)
		pool.machines = append(pool.machines, &object.Machine{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec:       object.MachineSpec{Pool: poolName},
		})
	}
}

// advance moves a machine to its next phase, except into and out of a drain. It returns false if the machine is gone.
func (p *pass) advance(pool *pool, m *object.Machine) (exists bool) {
	if p.provider == nil {
		return true
	}
	if m.Status.Store != p.cluster.Status.Store || m.Status.Phase == "" {
		p.setUnknown(m)
	}
	switch m.Status.Phase {
	case object.MachineCreating, object.MachineJoining:
		p.advanceUpcoming(pool, m)
	case object.MachineRunning, object.MachineDraining:
		return p.advanceRunning(m)
	case object.MachineDeleting:
		if p.provider.Deleted[m.Name] && p.isUnlisted(m) {
			p.forget(m)
			p.deleteNode(m)
			return false
		}
	default:
		return p.advanceUnknown(m)
	}
	return true
}

// setUnknown sets the phase of a machine that has no record in this store. Its name proves that this cluster created
// it only if it names the CA. Another cluster may have the same name, but not the same CA.
func (p *pass) setUnknown(m *object.Machine) {
	_, owner, _ := object.ParseMachineName(m.Name)
	if owner == p.provider.Owner || m.Status.Phase != "" && m.Status.Phase != object.MachineForeign {
		p.setPhase(m, object.MachineMissing, "its node has not reported back")
	} else {
		p.setPhase(m, object.MachineForeign, "it was not created under this cluster's CA")
	}
}

func (p *pass) advanceUnknown(m *object.Machine) (exists bool) {
	_, _, isMachine := object.ParseMachineName(m.Name)
	hasVolumes := state.Len[*corev1.PersistentVolumeClaim](p)+state.Len[*corev1.PersistentVolume](p) > 0
	data := cmp.Or(p.holdsData(m.Name), m.Status.LocalData)
	switch {
	case isMachine && p.node(m) != nil:
		p.setPhase(m, object.MachineRunning, "")
	case p.isUnlisted(m):
		p.forget(m)
		if m.Status.Phase == object.MachineMissing && p.holdsData(m.Name) == "" {
			p.deleteNode(m) // a restored cluster would wait for it
		}
		return false
	case m.Status.Phase == object.MachineForeign:
	case data != "":
		m.Status.Message = "its node has not reported back, but " + data
	case hasVolumes:
		m.Status.Message = "its node has not reported back, and may hold volumes"
	case p.since(m.Status.Since) >= missingTimeout && p.canScale():
		p.setPhase(m, object.MachineDeleting, "its node has not reported back for a day")
	}
	return true
}

func (p *pass) advanceUpcoming(pool *pool, m *object.Machine) {
	node := p.node(m)
	createError, hasEnded := p.provider.Created[m.Name]
	switch {
	case node != nil && object.NodeReady(node):
		isStale := func(taint corev1.Taint) bool { return podcontrol.IsReadinessTaint(&taint) } // removed in a moment
		if slices.ContainsFunc(node.Spec.Taints, isStale) || p.awaitsDaemons(node) {
			return
		}
		p.setPhase(m, object.MachineRunning, "")
		pool.Status.Failure = nil
		if m.Spec.Template == templateHash(&pool.Spec) {
			pool.Status.Observed = observe(node)
		}
	case m.Status.Phase == object.MachineCreating && createError != "":
		p.fail(pool, m, object.PoolProviderFailing, "the provider cannot create a machine: "+createError)
	case m.Status.Phase == object.MachineCreating && hasEnded:
		p.setPhase(m, object.MachineJoining, "")
	case p.since(m.Status.Since) >= pool.joinTimeout():
		const format = "machine %s did not become a Ready node within %s"
		p.fail(pool, m, object.PoolJoinTimeout, fmt.Sprintf(format, m.Name, pool.joinTimeout()))
	}
}

// awaitsDaemons reports whether a new node lacks the Pod of a DaemonSet, whose room other Pods might take.
func (p *pass) awaitsDaemons(node *corev1.Node) bool {
	if p.since(object.NodeCondition(node, corev1.NodeReady).LastTransitionTime).Abs() >= daemonTimeout {
		return false
	}
	return len(missingDaemons(p, listDaemons(p), node)) > 0
}

// fail deletes a machine that could not be added. Machines that were requested together count as one attempt.
func (p *pass) fail(pool *pool, m *object.Machine, reason, message string) {
	failure := &object.NodePoolFailure{Reason: reason, Message: message, At: p.timestamp()}
	last := pool.Status.Failure
	if last != nil {
		failure.Count = last.Count
	}
	if last == nil || m.CreationTimestamp.After(last.At.Time) {
		failure.Count++
	}
	pool.Status.Failure = failure
	p.setPhase(m, object.MachineDeleting, message)
}

// advanceRunning records what a machine holds, and handles one whose node is down.
func (p *pass) advanceRunning(m *object.Machine) (exists bool) {
	node := p.node(m)
	if node == nil {
		p.setPhase(m, object.MachineMissing, "its node has not reported back")
		return true
	}
	if data := localData(p, node.Name); data != "" || object.NodeReady(node) {
		m.Status.LocalData = data
	}
	if object.NodeReady(node) {
		return true
	}
	downSince := object.NodeCondition(node, corev1.NodeReady).LastTransitionTime
	if object.NodeUnreachable(node) && p.isUnlisted(m) && p.provider.ListedAt.After(downSince.Time) {
		p.forget(m) // somebody else has deleted it
		if p.holdsData(node.Name) == "" {
			p.deleteNode(m)
		}
		return false
	}
	why := cmp.Or(p.whyKept(node), m.Status.LocalData)
	switch isPaused := apimeta.IsStatusConditionTrue(p.cluster.Status.Conditions, object.EvictionsPaused); {
	case why == "" && !isPaused && p.since(downSince) >= notReadyTimeout && p.canScale():
		p.tx.Require(node)
		p.setPhase(m, object.MachineDeleting, "its node has not been Ready for "+notReadyTimeout.String())
	case why == "":
		p.setPhase(m, object.MachineRunning, "its node is not Ready")
	default:
		p.setPhase(m, object.MachineRunning, "its node is not Ready, but "+why)
	}
	return true
}

// isUnlisted reports whether the provider has returned a list that lacks a machine.
func (p *pass) isUnlisted(m *object.Machine) bool {
	_, listed := p.provider.Listed[m.Name]
	return p.provider.Listed != nil && !listed
}

// setPhase sets a machine's phase and message. The steps that cost money or move Pods leave an Event on the pool.
func (p *pass) setPhase(m *object.Machine, phase object.MachinePhase, message string) {
	store := p.cluster.Status.Store
	if m.Status.Phase == phase && m.Status.Store == store {
		m.Status.Message, m.Status.UnneededSince = message, nil
		return
	}
	m.Status = object.MachineStatus{
		Phase:     phase,
		Since:     p.timestamp(),
		Message:   message,
		Store:     store,
		LocalData: m.Status.LocalData,
	}
	pool, isStored := state.Get[*object.NodePool](p, state.Key{Name: m.Spec.Pool})
	if isStored && (phase == object.MachineCreating || m.IsLeaving()) {
		message := fmt.Sprintf("%s machine %s: %s", phase, m.Name, message)
		event.For(p.tx, pool, "node-autoscaler", p.now).Normal(string(phase)+"Machine", message)
	}
}

// forget deletes the record of a machine that no longer exists.
func (p *pass) forget(m *object.Machine) {
	if stored, ok := state.Get[*object.Machine](p, state.KeyOf(m)); ok {
		p.tx.Delete(stored)
	}
}

// deleteNode deletes the Node and the Pods of a machine that no longer exists.
func (p *pass) deleteNode(m *object.Machine) {
	node, ok := state.Get[*corev1.Node](p, state.KeyOf(m))
	if !ok || tables.IsDeclared(p, node) {
		return
	}
	p.tx.Delete(node)
	for _, pod := range slices.Collect(state.ListBy(p, tables.PodsByNode, m.Name)) {
		tables.RemovePod(p.tx, pod, p.now)
	}
}
