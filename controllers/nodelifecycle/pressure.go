package nodelifecycle

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// relievePressure evicts a Pod that a node has asked to be rid of, once another node can take it and has its images.
// It moves one Pod at a time, because that may be enough.
func (p *evictionPass) relievePressure(node *corev1.Node) {
	var requested []*corev1.Pod
	for pod := range state.ListBy(p.tx, tables.PodsByNode, node.Name) {
		if podstatus.PodCondition(pod, podstatus.MoveRequested).Status != corev1.ConditionTrue {
			continue
		}
		if pod.DeletionTimestamp != nil {
			return
		}
		requested = append(requested, pod)
	}
	for _, pod := range requested {
		if p.isMovable(pod) && p.move(pod) {
			return
		}
	}
}

// isMovable reports whether a Pod would lose nothing on another node: no work in progress, no files, no clients.
func (p *evictionPass) isMovable(pod *corev1.Pod) bool {
	if !podcontrol.Healthy(pod) || object.IsJobPod(pod) || podcontrol.UsesHost(pod) {
		return false
	}
	_, workload := tables.Owners(p.tx, pod)
	isRecreated := workload != nil || tables.IsDeclared(p.tx, pod)
	hasReplicas := workload != nil && object.KindOf(workload).Workload.Rollout(workload).Desired > 1
	keepsOwnFiles := dockeropts.RestartsInPlace(pod) && !hasReplicas // as under Compose, they outlast a restart
	return isRecreated && !keepsOwnFiles && !hasUnboundClaim(p.tx, pod)
}

// move evicts a Pod if a node without pressure is ready for its successor, and reports whether it did.
func (p *evictionPass) move(pod *corev1.Pod) bool {
	p.deferUntil(p.now.Add(recheckInterval)) // no trigger fires when another node gains room
	if !podcontrol.CanSpare(p.tx, pod) || p.budgets.DryRun().TryEvict(pod) != "" {
		return false
	}
	destination := p.destinationOf(pod)
	next, ok := state.Get[*corev1.Node](p.tx, state.Key{Name: destination.Node})
	hasRoom := ok && !destination.MayWait && !nodestate.HasPressureTaint(next)
	if !hasRoom || !p.prePull(pod, next.Name) {
		return false
	}
	p.budgets.TryEvict(pod) // the dry run has succeeded
	shortage := podstatus.PodCondition(pod, podstatus.MoveRequested).Message
	p.terminate(pod, fmt.Sprintf("it moves to node %s, because on node %s %s", next.Name, pod.Spec.NodeName, shortage))
	return true
}
