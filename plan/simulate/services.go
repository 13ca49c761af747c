package simulate

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
)

// reportOutages lists the Services and hosts that lose all their Pods.
func reportOutages(report *effect.PodReport, before, after state.Reader) {
	podsBefore, podsAfter := podsByLabel(before), podsByLabel(after)
	for service := range state.List[*corev1.Service](after, "") {
		earlier, ok := state.Get[*corev1.Service](before, state.KeyOf(service))
		if ok && podsBefore.anySelectedBy(earlier) && !podsAfter.anySelectedBy(service) {
			report.ServicesWithoutPods = append(report.ServicesWithoutPods, state.KeyOf(service).String())
		}
	}
	report.ComposeServices = composeServices(after, report.ServicesWithoutPods)
	hostsBefore, hostsAfter := backendsByHost(before, podsBefore), backendsByHost(after, podsAfter)
	report.DownHosts, report.DegradedHosts = hostsWithoutPods(hostsBefore, hostsAfter)
}

// label is a label that Pods of a namespace have.
type label struct{ namespace, key, value string }

// podIndex finds Pods by label, so that no Service has to look at every Pod.
type podIndex map[label][]*corev1.Pod

// podsByLabel returns an index of the Pods that are running or about to run. Such Pods are bound to a node, and are
// neither finished nor terminating.
func podsByLabel(r state.Reader) podIndex {
	found := podIndex{}
	for pod := range state.List[*corev1.Pod](r, "") {
		if pod.Spec.NodeName == "" || pod.DeletionTimestamp != nil || podstatus.PodFinished(pod) {
			continue
		}
		for key, value := range pod.Labels {
			l := label{pod.Namespace, key, value}
			found[l] = append(found[l], pod)
		}
	}
	return found
}

// anySelectedBy reports whether the Service selects any Pod. A Service without a selector never does.
func (p podIndex) anySelectedBy(service *corev1.Service) bool {
	selector := labels.SelectorFromSet(service.Spec.Selector)
	for key, value := range service.Spec.Selector {
		for _, pod := range p[label{service.Namespace, key, value}] {
			if selector.Matches(labels.Set(pod.Labels)) {
				return true
			}
		}
		return false // one label is enough: every Pod that matches the selector has it
	}
	return false
}
