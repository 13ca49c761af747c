// Package endpoints maintains the EndpointSlices of every Service that has a selector: the addresses of its Pods. It
// leaves slices alone that others manage. Start at reconcile.
package endpoints

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const workers = 8

// Controller returns the EndpointSlice controller.
func Controller() engine.Controller {
	return engine.Controller{
		Name:    "endpoints",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.Each(engine.Self[*corev1.Service]),
			engine.Each(ofSlice),
			engine.EachMany(ofPod),
			engine.EachMany(toRelabel),
		},
		Reconcile: reconcile,
	}
}

// ofSlice returns the key of the slice's Service, or false if others manage the slice.
func ofSlice(s *discoveryv1.EndpointSlice) (state.Key, bool) {
	name := s.Labels[discoveryv1.LabelServiceName]
	return state.Key{Namespace: s.Namespace, Name: name}, name != "" && managed(s)
}

// ofPod adds the Services that select the Pod.
func ofPod(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	for svc := range state.List[*corev1.Service](r, pod.Namespace) {
		if selects(svc, pod) {
			add(state.KeyOf(svc))
		}
	}
}

// selects reports whether the Service selects the Pod. It runs for every Service in the namespace whenever a Pod
// changes, so it avoids Kubernetes' selectors, which would have to be compiled.
func selects(svc *corev1.Service, pod *corev1.Pod) bool {
	for name, value := range svc.Spec.Selector {
		if have, ok := pod.Labels[name]; !ok || have != value {
			return false
		}
	}
	return len(svc.Spec.Selector) > 0
}

func reconcile(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	var present []*discoveryv1.EndpointSlice
	for s := range state.ListBy(tx, tables.SlicesByService, key.String()) {
		if managed(s) {
			present = append(present, s)
		}
	}
	svc, ok := state.Get[*corev1.Service](tx, key)
	if !ok || !hasEndpoints(svc) {
		for _, s := range present {
			tx.Delete(s)
		}
		return 0, nil
	}
	write(tx, svc, present, byPorts(svc, podsOf(tx, svc)))
	return 0, nil
}

// hasEndpoints reports whether the Service gets its endpoints from a selector.
func hasEndpoints(svc *corev1.Service) bool {
	return svc.DeletionTimestamp == nil && len(svc.Spec.Selector) > 0 &&
		svc.Spec.Type != corev1.ServiceTypeExternalName
}

// podsOf returns the Pods that are endpoints of the Service, by name.
func podsOf(r state.Reader, svc *corev1.Service) []*corev1.Pod {
	var pods []*corev1.Pod
	for pod := range state.List[*corev1.Pod](r, svc.Namespace) {
		if selects(svc, pod) && listed(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}
