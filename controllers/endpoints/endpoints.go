// Package endpoints maintains the EndpointSlices of Services: the addresses of the selected Pods or, without a
// selector, the addresses of the declared Endpoints. It ignores slices that other controllers manage. Start at
// reconcile.
package endpoints

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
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
			engine.Each(engine.Self[*legacyEndpoints]),
			engine.Each(serviceForSlice),
			engine.EachMany(servicesForPod),
			engine.EachMany(servicesForNode),
			engine.EachMany(servicesToRelabel),
			engine.EachMany(servicesForRevision),
		},
		Reconcile: reconcile,
	}
}

// serviceForSlice returns the key of the slice's Service, or false if another controller manages the slice.
func serviceForSlice(s *discoveryv1.EndpointSlice) (state.Key, bool) {
	name := s.Labels[discoveryv1.LabelServiceName]
	return state.Key{Namespace: s.Namespace, Name: name}, name != "" && (isManaged(s) || isMirror(s))
}

// servicesForPod adds the Services that select the Pod.
func servicesForPod(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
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

// SyncServicesOf updates the slices of the Services that select some Pods. It is for a change of those Pods that must
// reach nodes in one piece.
func SyncServicesOf(tx *state.Txn, pods []*corev1.Pod, now time.Time) {
	var keys []state.Key
	for _, pod := range pods {
		if shouldBeEndpoint(pod) {
			servicesForPod(tx, pod, func(key state.Key) { keys = append(keys, key) })
		}
	}
	slices.SortFunc(keys, state.Key.Compare)
	for _, key := range slices.Compact(keys) {
		syncService(tx, key, now) // The Pods' changes also trigger the controller, which keeps the time.
	}
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	syncMirrors(tx, key)
	return syncService(tx, key, now), nil
}

// syncService writes the slices of a Service's Pods, and returns how long they hold unless something changes.
func syncService(tx *state.Txn, key state.Key, now time.Time) time.Duration {
	var existing []*discoveryv1.EndpointSlice
	for s := range state.ListBy(tx, tables.SlicesByService, key.String()) {
		if isManaged(s) {
			existing = append(existing, s)
		}
	}
	svc, ok := state.Get[*corev1.Service](tx, key)
	if !ok || !hasEndpoints(svc) {
		for _, s := range existing {
			tx.Delete(s)
		}
		return 0
	}
	pods := podsOf(tx, svc)
	groups := groupByPorts(svc, pods)
	standby := standbyAddresses(pods)
	markStandby(standby, groups)
	addHints(tx, svc, groups)
	w := sliceWriter{tx: tx, svc: svc, outlook: outlookOf(tx, svc, pods)}
	last := traffic.ReplacementIn(slices.Values(existing))
	replacement, validFor := nextReplacement(tx, successionOf(svc, pods), last, now)
	w.outlook.replacement = replacement
	w.outlook.standby = standby
	w.syncSlices(existing, groups)
	return validFor
}

// hasEndpoints reports whether the Service gets its endpoints from a selector.
func hasEndpoints(svc *corev1.Service) bool {
	return svc.DeletionTimestamp == nil && len(svc.Spec.Selector) > 0 &&
		svc.Spec.Type != corev1.ServiceTypeExternalName
}

// podsOf returns the Pods that are endpoints of the Service, sorted by name.
func podsOf(r state.Reader, svc *corev1.Service) []*corev1.Pod {
	var pods []*corev1.Pod
	for pod := range state.List[*corev1.Pod](r, svc.Namespace) {
		if selects(svc, pod) && shouldBeEndpoint(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}
