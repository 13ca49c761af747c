package endpoints

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// perSlice is how many endpoints a slice holds at most, as in Kubernetes.
const perSlice = 100

// maxPrefix leaves room for a dash and five random characters in a slice's name.
const maxPrefix = 57

// write makes the slices of svc hold the endpoints of the groups. An endpoint stays in its slice, so that a change of
// one Pod rewrites only one slice.
func write(tx *state.Txn, svc *corev1.Service, present []*discoveryv1.EndpointSlice, groups []group) {
	if len(groups) == 0 {
		keepOne(tx, svc, present)
		return
	}
	unused := slices.Clone(present)
	for _, g := range groups {
		var mine []*discoveryv1.EndpointSlice
		unused = slices.DeleteFunc(unused, func(s *discoveryv1.EndpointSlice) bool {
			if s.AddressType != discoveryv1.AddressTypeIPv4 || !apiequality.Semantic.DeepEqual(s.Ports, g.ports) {
				return false
			}
			mine = append(mine, s)
			return true
		})
		unused = append(unused, writeGroup(tx, svc, mine, g)...)
	}
	for _, s := range unused {
		tx.Delete(s)
	}
}

// keepOne maintains one empty slice for a Service without endpoints, as Kubernetes does. It tells clients that the
// Service was reconciled and really has no endpoints.
func keepOne(tx *state.Txn, svc *corev1.Service, present []*discoveryv1.EndpointSlice) {
	if len(present) == 0 {
		tx.Create(build(tx, svc, nil, nil))
		return
	}
	rewrite(tx, svc, present[0], nil)
	for _, s := range present[1:] {
		tx.Delete(s)
	}
}

// writeGroup writes the endpoints of one group to its present slices, and to new ones if these are full. It returns the
// slices that are now empty.
func writeGroup(
	tx *state.Txn, svc *corev1.Service, present []*discoveryv1.EndpointSlice, g group,
) (empty []*discoveryv1.EndpointSlice) {
	for i, endpoints := range distribute(present, g.endpoints) {
		switch {
		case i >= len(present):
			tx.Create(build(tx, svc, g.ports, endpoints))
		case len(endpoints) == 0:
			empty = append(empty, present[i])
		default:
			rewrite(tx, svc, present[i], endpoints)
		}
	}
	return empty
}

// distribute returns the new contents of the present slices, followed by those of the slices to be created.
func distribute(present []*discoveryv1.EndpointSlice, endpoints []discoveryv1.Endpoint) [][]discoveryv1.Endpoint {
	homeless := map[types.UID]discoveryv1.Endpoint{} // endpoints that are in no slice yet
	for _, e := range endpoints {
		homeless[e.TargetRef.UID] = e
	}
	contents := make([][]discoveryv1.Endpoint, len(present))
	for i, s := range present {
		for _, old := range s.Endpoints {
			if e, ok := homeless[uidOf(old)]; ok {
				contents[i] = append(contents[i], e)
				delete(homeless, uidOf(old))
			}
		}
	}
	i := 0
	for _, e := range endpoints {
		if _, ok := homeless[e.TargetRef.UID]; !ok {
			continue
		}
		for i < len(contents) && len(contents[i]) >= perSlice {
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

// build returns a new slice.
func build(
	r state.Reader, svc *corev1.Service, ports []discoveryv1.EndpointPort, endpoints []discoveryv1.Endpoint,
) *discoveryv1.EndpointSlice {
	return &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:       svc.Namespace,
			GenerateName:    svc.Name[:min(len(svc.Name), maxPrefix)] + "-",
			Labels:          labelsOf(r, svc),
			OwnerReferences: ownedBy(svc),
		},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       ports,
		Endpoints:   endpoints,
	}
}

// rewrite gives a slice new endpoints.
func rewrite(tx *state.Txn, svc *corev1.Service, s *discoveryv1.EndpointSlice, endpoints []discoveryv1.Endpoint) {
	changed := *s // A shallow copy is enough, and a slice is large.
	changed.Labels = labelsOf(tx, svc)
	changed.OwnerReferences = ownedBy(svc)
	changed.Endpoints = endpoints
	tx.Update(&changed)
}

func ownedBy(svc *corev1.Service) []metav1.OwnerReference {
	return []metav1.OwnerReference{*metav1.NewControllerRef(svc, object.KindOf(svc).GroupVersionKind)}
}

// labelsOf returns the labels of a slice: the Service's own and those by which Kubernetes' tools find slices.
func labelsOf(r state.Reader, svc *corev1.Service) map[string]string {
	set := maps.Clone(svc.Labels)
	if set == nil {
		set = map[string]string{}
	}
	set[discoveryv1.LabelServiceName] = svc.Name
	set[discoveryv1.LabelManagedBy] = managerOf(r)
	delete(set, corev1.IsHeadlessService)
	if svc.Spec.ClusterIP == corev1.ClusterIPNone {
		set[corev1.IsHeadlessService] = ""
	}
	return set
}
