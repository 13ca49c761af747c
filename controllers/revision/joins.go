package revision

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/dockerjoin"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// pendingJoins returns the Compose services whose nodes have not applied what they ask of Docker's networks. That
// replaces no Pod, so no rollout shows it. Like outdatedStatus, it reads all Pods.
func (c *collector) pendingJoins() (pending []verdict.Fact) {
	if c.isSimulated {
		return nil
	}
	declared := map[string]map[string]map[string]dockerjoin.Join{} // by namespace
	for pod := range state.List[*corev1.Pod](c, "") {
		applied := dockerjoin.Applied(pod)
		if applied == "" || !podcontrol.Active(pod) || !c.Covers(pod.Namespace) {
			continue
		}
		namespace := tables.ProjectOf(c, pod)
		node, isBound := state.Get[*corev1.Node](c, state.Key{Name: pod.Spec.NodeName})
		if namespace == nil || !isBound || !object.NodeReady(node) { // a node that is down cannot confirm anything
			continue
		}
		if declared[pod.Namespace] == nil {
			services := slices.Collect(state.List[*corev1.Service](c, pod.Namespace))
			declared[pod.Namespace] = dockerjoin.Declared(namespace, services)
		}
		if applied != dockerjoin.Digest(declared[pod.Namespace][tables.ProjectService(pod)]) {
			pending = append(pending, c.pendingJoin(pod))
		}
	}
	return pending
}

func (c *collector) pendingJoin(pod *corev1.Pod) verdict.Fact {
	workload := workloadOf(c, pod)
	f := pendingf("%s: waiting for node %s to update its Docker networks", wording.Name(workload), pod.Spec.NodeName)
	if dockerjoin.HasFailed(pod) {
		f = pendingf("%s %s", wording.Name(workload), podstatus.PodCondition(pod, dockeropts.NetworkNotJoined).Message)
	}
	f.Object, f.Progress = workload, func(now time.Time) time.Time { return waitingSince(c, pod, now) }
	f.IsRequested = !dockerjoin.HasFailed(pod) // a failure may be older than the commit
	return *f
}

// changedAddresses returns a warning for each Compose service whose old address other containers may still use.
func (c *collector) changedAddresses() (warnings []verdict.Fact) {
	for namespace := range state.List[*corev1.Namespace](c, "") {
		if !dockeropts.ExternalNetworksRecord.Has(namespace) || !c.Covers(namespace.Name) {
			continue
		}
		warned := map[string]bool{}
		for pod := range state.List[*corev1.Pod](c, namespace.Name) {
			why := podstatus.PodCondition(pod, dockeropts.NetworkNotJoined)
			if why.Reason != dockerjoin.AddressChanged || warned[tables.ProjectService(pod)] {
				continue
			}
			warned[tables.ProjectService(pod)] = true
			warning := pendingf("%s %s", wording.Name(workloadOf(c, pod)), why.Message)
			warning.Basis = verdict.Guessed
			warnings = append(warnings, *warning)
		}
	}
	return warnings
}
