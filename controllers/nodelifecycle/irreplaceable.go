package nodelifecycle

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// isEvictionRequested reports whether Git wants a Pod to leave a failed node: by a drain, or by its tolerationSeconds.
func isEvictionRequested(node *corev1.Node, pod *corev1.Pod, taint *corev1.Taint) bool {
	_, isDrained := podcontrol.DrainTime(pod, node)
	return isDrained || podcontrol.TolerationOf(pod, taint) != nil
}

// keepIrreplaceable reports whether a Pod stays on a failed node because nothing could take its place (P18). It may
// still work, and an eviction would stop it when the node recovers.
func (p *evictionPass) keepIrreplaceable(node *corev1.Node, pod *corev1.Pod) bool {
	if !podcontrol.Active(pod) {
		return false
	}
	mustStopFirst := object.NodeUnreachable(node) && podcontrol.MustNotRunTwice(p.tx, pod)
	if !mustStopFirst && p.prepareFailover(pod) {
		return false
	}
	p.deferUntil(p.now.Add(recheckInterval)) // no trigger fires when another node gains room
	if mustStopFirst && !mayStillRun(pod) {
		cause := mayStillRunCondition(node, pod)
		cause.LastTransitionTime = metav1.NewTime(p.now.Truncate(time.Second))
		marked := *pod
		marked.Status.Conditions = append(slices.Clip(pod.Status.Conditions), cause)
		p.tx.Require(pod)
		p.tx.SetStatus(&marked)
		p.reportNotReplaced(pod, cause)
	}
	return true
}

// prepareFailover reports whether another node can take a Pod, and has its images.
func (p *evictionPass) prepareFailover(pod *corev1.Pod) bool {
	destination := p.destinationOf(pod)
	return destination.Obstacle == "" && p.prePull(pod, destination.Node)
}

func (p *evictionPass) destinationOf(pod *corev1.Pod) podcontrol.Destination {
	return p.place(pod, podcontrol.Successor(p.tx, pod))
}
