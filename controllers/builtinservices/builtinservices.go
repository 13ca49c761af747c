// Package builtinservices maintains the built-in Services and their EndpointSlices, and corrects any drift in them. No
// repository declares them, and their addresses in the Service range are fixed. default/kubernetes routes Pods to the
// API on every reachable server. kube-system/kube-dns routes Pods to the DNS servers on Ready nodes.
// kube-system/mainstay-ui tells routers where the web UI is. Start at Controllers.
package builtinservices

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// managedBy is the value of the managed-by label on our slices. The endpoints controller leaves them alone.
const managedBy = "ownservice.mainstay.dev"

// Controllers returns one controller for each Service.
func Controllers() []engine.Controller {
	return []engine.Controller{
		controller[*object.Server]("api-service", apiKey, reconcileAPI),
		controller[*corev1.Node]("name-service", dnsKey, reconcileDNS),
		controller[*object.Server]("ui-service", uiKey, reconcileUI),
	}
}

// controller returns the controller of the Service at key, whose endpoints are objects of type T. It also follows the
// Service CIDR, the Service and its slices.
func controller[T object.Object](name string, key state.Key, reconcile engine.Reconcile) engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.FixedKey[T](key)),
		engine.Each(engine.FixedKey[*object.Cluster](key)),
		engine.Each(func(s *corev1.Service) (state.Key, bool) { return key, state.KeyOf(s) == key }),
		engine.Each(func(s *discoveryv1.EndpointSlice) (state.Key, bool) {
			return key, s.Namespace == key.Namespace && s.Labels[discoveryv1.LabelServiceName] == key.Name
		}),
	}
	return engine.Controller{Name: name, Triggers: triggers, Reconcile: reconcile}
}

// newService returns a Service without ports.
func newService(key state.Key, labels map[string]string, clusterIP string) *corev1.Service {
	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name, Labels: labels},
		Spec: corev1.ServiceSpec{
			ClusterIP:      clusterIP,
			IPFamilies:     []corev1.IPFamily{corev1.IPv4Protocol},
			IPFamilyPolicy: new(corev1.IPFamilyPolicySingleStack),
		},
	}
}

// newSlice returns an EndpointSlice of the given Service.
func newSlice(
	service state.Key, name string, endpoints []discoveryv1.Endpoint, ports ...discoveryv1.EndpointPort,
) *discoveryv1.EndpointSlice {
	labels := map[string]string{
		discoveryv1.LabelServiceName: service.Name,
		discoveryv1.LabelManagedBy:   managedBy,
	}
	return &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: service.Namespace, Name: name, Labels: labels},
		AddressType: discoveryv1.AddressTypeIPv4,
		Endpoints:   endpoints,
		Ports:       ports,
	}
}

func readyEndpoint(address netip.Addr) discoveryv1.Endpoint {
	return discoveryv1.Endpoint{
		Addresses:  []string{address.String()},
		Conditions: discoveryv1.EndpointConditions{Ready: new(true)},
	}
}

func endpointPort(name string, protocol corev1.Protocol, number int32) discoveryv1.EndpointPort {
	return discoveryv1.EndpointPort{Name: &name, Protocol: &protocol, Port: &number}
}

// syncService stores the Service and its slices, and deletes all other slices of the Service.
func syncService(tx *state.Txn, svc *corev1.Service, wanted []*discoveryv1.EndpointSlice) {
	kube.Default(svc)
	createOrUpdate(tx, svc, func(live *corev1.Service) {
		live.Labels = svc.Labels
		live.Spec = svc.Spec
	})
	for _, s := range wanted {
		createOrUpdate(tx, s, func(live *discoveryv1.EndpointSlice) {
			live.Labels = s.Labels
			live.AddressType = s.AddressType
			live.Endpoints = s.Endpoints
			live.Ports = s.Ports
		})
	}
	for s := range state.ListBy(tx, tables.SlicesByService, state.KeyOf(svc).String()) {
		if !slices.ContainsFunc(wanted, func(w *discoveryv1.EndpointSlice) bool { return w.Name == s.Name }) {
			tx.Delete(s)
		}
	}
}

// createOrUpdate creates wanted, or applies update to the existing object of that name. Nothing is written if the
// object is unchanged.
func createOrUpdate[T object.Object](tx *state.Txn, wanted T, update func(live T)) {
	live, ok := state.Get[T](tx, state.KeyOf(wanted))
	if !ok {
		tx.Create(wanted)
		return
	}
	changed := object.ShallowCopy(live).(T)
	update(changed)
	tx.Update(changed)
}
