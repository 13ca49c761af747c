package endpoints

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxEndpointsPerSlice is the maximum number of endpoints in a slice, as in Kubernetes.
const maxEndpointsPerSlice = 100

// maxPrefix leaves room for a dash and five random characters in a slice's name.
const maxPrefix = 57

// sliceWriter writes the slices of one Service.
type sliceWriter struct {
	tx      *state.Txn
	svc     *corev1.Service
	outlook outlook
}

// syncSlices makes the slices hold the endpoints of the groups. An endpoint stays in its slice, so that a change
// of one Pod rewrites only one slice.
func (w sliceWriter) syncSlices(existing []*discoveryv1.EndpointSlice, groups []portGroup) {
	if len(groups) == 0 {
		w.syncPlaceholderSlice(existing)
		return
	}
	unused := slices.Clone(existing)
	for _, g := range groups {
		var matching []*discoveryv1.EndpointSlice
		unused = slices.DeleteFunc(unused, func(s *discoveryv1.EndpointSlice) bool {
			if s.AddressType != discoveryv1.AddressTypeIPv4 || !apiequality.Semantic.DeepEqual(s.Ports, g.ports) {
				return false
			}
			matching = append(matching, s)
			return true
		})
		unused = append(unused, w.writeGroup(matching, g)...)
	}
	for _, s := range unused {
		w.tx.Delete(s)
	}
}

// syncPlaceholderSlice maintains one empty slice for a Service without endpoints, as Kubernetes does. It tells clients
// that the Service was reconciled and really has no endpoints.
func (w sliceWriter) syncPlaceholderSlice(existing []*discoveryv1.EndpointSlice) {
	if len(existing) == 0 {
		w.tx.Create(w.newSlice(nil, nil))
		return
	}
	w.updateSlice(existing[0], nil)
	for _, s := range existing[1:] {
		w.tx.Delete(s)
	}
}

// writeGroup writes the endpoints of one group to its existing slices, and creates new slices when those are full. It
// returns the slices that are now empty.
func (w sliceWriter) writeGroup(
	existing []*discoveryv1.EndpointSlice, g portGroup,
) (empty []*discoveryv1.EndpointSlice) {
	for i, endpoints := range distribute(existing, g.endpoints) {
		switch {
		case i >= len(existing):
			w.tx.Create(w.newSlice(g.ports, endpoints))
		case len(endpoints) == 0:
			empty = append(empty, existing[i])
		default:
			w.updateSlice(existing[i], endpoints)
		}
	}
	return empty
}

// distribute returns the new contents of the existing slices, followed by the contents of the slices to be created.
func distribute(existing []*discoveryv1.EndpointSlice, endpoints []discoveryv1.Endpoint) [][]discoveryv1.Endpoint {
	unplaced := map[types.UID]discoveryv1.Endpoint{} // endpoints that are in no slice yet
	for _, e := range endpoints {
		unplaced[e.TargetRef.UID] = e
	}
	contents := make([][]discoveryv1.Endpoint, len(existing))
	for i, s := range existing {
		for _, old := range s.Endpoints {
			if e, ok := unplaced[uidOf(old)]; ok {
				contents[i] = append(contents[i], e)
				delete(unplaced, uidOf(old))
			}
		}
	}
	i := 0
	for _, e := range endpoints {
		if _, ok := unplaced[e.TargetRef.UID]; !ok {
			continue
		}
		for i < len(contents) && len(contents[i]) >= maxEndpointsPerSlice {
			i++
		}
		if i == len(contents) {
			contents = append(contents, nil)
		}
		contents[i] = append(contents[i], e)
	}
	return contents
}

func uidOf(e discoveryv1.Endpoint) types.UID {
	if e.TargetRef == nil {
		return ""
	}
	return e.TargetRef.UID
}

// newSlice returns a new EndpointSlice owned by the Service.
func (w sliceWriter) newSlice(
	ports []discoveryv1.EndpointPort, endpoints []discoveryv1.Endpoint,
) *discoveryv1.EndpointSlice {
	svc := w.svc
	return &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:       svc.Namespace,
			GenerateName:    svc.Name[:min(len(svc.Name), maxPrefix)] + "-",
			Labels:          labelsOf(w.tx, svc),
			Annotations:     w.outlook.annotations(endpoints),
			OwnerReferences: ownerReferences(svc),
		},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       ports,
		Endpoints:   endpoints,
	}
}

// updateSlice gives a slice new endpoints.
func (w sliceWriter) updateSlice(s *discoveryv1.EndpointSlice, endpoints []discoveryv1.Endpoint) {
	changed := *s // A shallow copy is enough, and a slice is large.
	changed.Labels = labelsOf(w.tx, w.svc)
	changed.Annotations = w.outlook.annotations(endpoints)
	changed.OwnerReferences = ownerReferences(w.svc)
	changed.Endpoints = endpoints
	w.tx.Update(&changed)
}

func ownerReferences(owner object.Object) []metav1.OwnerReference {
	return []metav1.OwnerReference{*metav1.NewControllerRef(owner, object.KindOf(owner).GroupVersionKind)}
}

// labelsOf returns the labels of a slice: the Service's labels, plus the standard labels that Kubernetes tools select
// slices by.
func labelsOf(r state.Reader, svc *corev1.Service) map[string]string {
	own := labels.Set{discoveryv1.LabelServiceName: svc.Name, discoveryv1.LabelManagedBy: managerOf(r)}
	set := labels.Merge(svc.Labels, own)
	delete(set, corev1.IsHeadlessService)
	if svc.Spec.ClusterIP == corev1.ClusterIPNone {
		set[corev1.IsHeadlessService] = ""
	}
	return set
}
