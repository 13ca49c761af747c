//lint:file-ignore SA1019 Endpoints are deprecated, but repositories still declare them

package endpoints

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// mirrorManager is the managed-by label of Kubernetes' own mirroring controller.
const mirrorManager = "endpointslicemirroring-controller.k8s.io"

type legacyEndpoints = corev1.Endpoints

// isMirror reports whether a slice is a copy of declared Endpoints. A slice in Git cannot have an owner.
func isMirror(s *discoveryv1.EndpointSlice) bool {
	return s.Labels[discoveryv1.LabelManagedBy] == mirrorManager && metav1.GetControllerOfNoCopy(s) != nil
}

// syncMirrors copies the declared Endpoints of a Service without a selector into EndpointSlices, because nodes read
// only EndpointSlices. Slices that are already correct stay untouched.
func syncMirrors(tx *state.Txn, key state.Key) {
	wanted := wantedMirrors(tx, key)
	var stale []*discoveryv1.EndpointSlice
	for s := range state.ListBy(tx, tables.SlicesByService, key.String()) {
		if !isMirror(s) {
			continue
		}
		if i := slices.IndexFunc(wanted, func(w *discoveryv1.EndpointSlice) bool { return sameMirror(w, s) }); i >= 0 {
			wanted = slices.Delete(wanted, i, i+1)
		} else {
			stale = append(stale, s)
		}
	}
	for _, s := range wanted {
		if len(stale) == 0 {
			tx.Create(s)
			continue
		}
		s.Name = stale[0].Name
		s.UID = stale[0].UID
		s.ResourceVersion = stale[0].ResourceVersion
		s.CreationTimestamp = stale[0].CreationTimestamp
		tx.Update(s)
		stale = stale[1:]
	}
	for _, s := range stale {
		tx.Delete(s)
	}
}

func sameMirror(a, b *discoveryv1.EndpointSlice) bool {
	equal := apiequality.Semantic.DeepEqual
	return equal(a.Endpoints, b.Endpoints) && equal(a.Ports, b.Ports) && equal(a.OwnerReferences, b.OwnerReferences) &&
		maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations)
}

// wantedMirrors returns the slices that the Endpoints with this key need.
func wantedMirrors(r state.Reader, key state.Key) (wanted []*discoveryv1.EndpointSlice) {
	e, ok := state.Get[*legacyEndpoints](r, key)
	if !ok || e.Labels[discoveryv1.LabelSkipMirror] == "true" {
		return nil
	}
	if svc, ok := state.Get[*corev1.Service](r, key); !ok || len(svc.Spec.Selector) > 0 {
		return nil
	}
	for _, subset := range e.Subsets {
		all := slices.Concat(mirrorAddresses(subset.Addresses, true), mirrorAddresses(subset.NotReadyAddresses, false))
		for endpoints := range slices.Chunk(all, maxEndpointsPerSlice) {
			wanted = append(wanted, &discoveryv1.EndpointSlice{
				ObjectMeta:  mirrorMeta(e),
				AddressType: discoveryv1.AddressTypeIPv4,
				Ports:       mirrorPorts(subset.Ports),
				Endpoints:   endpoints,
			})
		}
	}
	return wanted
}

func mirrorMeta(e *legacyEndpoints) metav1.ObjectMeta {
	own := labels.Set{discoveryv1.LabelServiceName: e.Name, discoveryv1.LabelManagedBy: mirrorManager}
	return metav1.ObjectMeta{
		Namespace:       e.Namespace,
		GenerateName:    e.Name[:min(len(e.Name), maxPrefix)] + "-",
		Labels:          labels.Merge(e.Labels, own),
		Annotations:     e.Annotations,
		OwnerReferences: ownerReferences(e),
	}
}

func mirrorPorts(declared []corev1.EndpointPort) (ports []discoveryv1.EndpointPort) {
	for _, p := range declared {
		ports = append(ports, discoveryv1.EndpointPort{
			Name:        &p.Name,
			Protocol:    &p.Protocol,
			Port:        &p.Port,
			AppProtocol: p.AppProtocol,
		})
	}
	return ports
}

func mirrorAddresses(addresses []corev1.EndpointAddress, ready bool) (endpoints []discoveryv1.Endpoint) {
	for _, address := range addresses {
		e := discoveryv1.Endpoint{
			Addresses:  []string{address.IP},
			Conditions: discoveryv1.EndpointConditions{Ready: &ready},
			NodeName:   address.NodeName,
			TargetRef:  address.TargetRef,
		}
		if address.Hostname != "" {
			e.Hostname = &address.Hostname
		}
		endpoints = append(endpoints, e)
	}
	return endpoints
}
