package nodelifecycle

import (
	"cmp"
	"iter"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// prepareSuccessor gets a Pod's images onto the node of its successor. It reports whether the Pod may be evicted now.
func (p *evictionPass) prepareSuccessor(pod *corev1.Pod) bool {
	if !podcontrol.NeedsPrePull(pod) || podcontrol.IsPinned(p.tx, pod) {
		return true
	}
	if hasUnboundClaim(p.tx, pod) {
		return false
	}
	// A Pod that is already waiting goes on waiting if its next node fails, and no other has room.
	return p.prePull(pod, cmp.Or(p.nextNode(pod), pod.Annotations[object.SuccessorNodeAnnotation]))
}

// nextNode returns the node for a Pod like this one, or "".
func (p *evictionPass) nextNode(pod *corev1.Pod) string {
	next := &corev1.Pod{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}
	next.Spec.NodeName = ""
	return p.place(pod, next).Node
}

// prePull gets a Pod's images onto a node. It reports whether they are there.
func (p *evictionPass) prePull(pod *corev1.Pod, destination string) bool {
	writes := p.tx.Writes()
	if podcontrol.PrePullForSuccessor(p.tx, pod, destination, p.now) == "" {
		podcontrol.ExpectSuccessor(p.tx, pod, destination, p.now)
		return true
	}
	if p.tx.Writes() > writes {
		p.changed++
	}
	p.deferUntil(p.now.Add(podcontrol.SuccessorRenewalInterval))
	return false
}

// hasUnboundClaim reports whether a running Pod uses a claim that has no volume. That is so for a moment after a
// rebuild, and it is not known yet whether the volume will move.
func hasUnboundClaim(r state.Reader, pod *corev1.Pod) bool {
	for _, name := range provision.Claims(pod) {
		claim, exists := state.Get[*corev1.PersistentVolumeClaim](r, state.Key{Namespace: pod.Namespace, Name: name})
		isMissing := !exists && !dockeropts.IsImageClaim(pod.Annotations, &pod.Spec, name) // those are made on demand
		if isMissing || exists && volumes.BoundVolume(r, claim) == nil {
			return true
		}
	}
	return false
}

// inPlacementOrder puts the Pods last that must run beside others, because their next node depends on those.
func inPlacementOrder(pods iter.Seq[*corev1.Pod]) []*corev1.Pod {
	var independent, dependent []*corev1.Pod
	for pod := range pods {
		if requiresOtherPods(pod.Spec.Affinity) {
			dependent = append(dependent, pod)
		} else {
			independent = append(independent, pod)
		}
	}
	return append(independent, dependent...)
}

func requiresOtherPods(a *corev1.Affinity) bool {
	return a != nil && a.PodAffinity != nil && len(a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution) > 0
}
