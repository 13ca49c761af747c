package nodeapi

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/netpolicy"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
)

// networkKind describes how one kind of object in a nodeproto.Network is derived from the store. The agent's side is in
// package nodeproto: see NetworkKinds.
type networkKind struct {
	name string // as in nodeproto.NetworkRef
	// follow returns a feed of the changes after a snapshot.
	follow func(store *state.Store, from *state.Snapshot) networkFeed
	// refs returns references to all objects of the kind.
	refs func(r state.Reader) []nodeproto.NetworkRef
	// add appends the object that ref names to resp. It reports whether there is one.
	add func(r state.Reader, ref nodeproto.NetworkRef, resp *nodeproto.NetworkResponse) bool
}

// networkFeed returns the changes of one kind since its last call.
type networkFeed func() ([]networkChange, error)

var networkKinds = []networkKind{
	serviceKind(),
	networkKindOf(nodeproto.KindEndpointSlice, sliceDiffers, addSlice),
	peerKind(),
	policyKind(),
	hostKind(),
	challengeKind(),
}

// networkKindOf returns the networkKind for stored objects of type T. differs reports whether a change of an object
// matters to nodes; old or cur may be nil. add appends an object to a response, or returns false if nodes should not
// receive the object.
func networkKindOf[T object.Object](
	name string, differs func(old, cur T) bool, add func(state.Reader, T, *nodeproto.NetworkResponse) bool,
) networkKind {
	refTo := func(key state.Key) nodeproto.NetworkRef {
		return nodeproto.NetworkRef{Kind: name, Namespace: key.Namespace, Name: key.Name}
	}
	return networkKind{
		name: name,
		follow: func(store *state.Store, from *state.Snapshot) networkFeed {
			return feedOf(state.Changes[T](store, from.Version), func(c state.Change[T]) []nodeproto.NetworkRef {
				if !differs(c.Old, c.New) {
					return nil
				}
				return []nodeproto.NetworkRef{refTo(keyOf(c))}
			})
		},
		refs: func(r state.Reader) (refs []nodeproto.NetworkRef) {
			for o := range state.List[T](r, "") {
				refs = append(refs, refTo(state.KeyOf(o)))
			}
			return refs
		},
		add: func(r state.Reader, ref nodeproto.NetworkRef, resp *nodeproto.NetworkResponse) bool {
			o, ok := state.Get[T](r, state.Key{Namespace: ref.Namespace, Name: ref.Name})
			return ok && add(r, o, resp)
		},
	}
}

// feedOf turns a feed of the store into a networkFeed. affected maps each change to the network objects it affects.
func feedOf[T object.Object](feed *state.Feed[T], affected func(state.Change[T]) []nodeproto.NetworkRef) networkFeed {
	buf := make([]state.Change[T], feedBatchSize)
	return func() (changes []networkChange, err error) {
		for {
			n, err := feed.Poll(buf)
			if n == 0 || err != nil {
				return changes, err
			}
			for _, c := range buf[:n] {
				for _, ref := range affected(c) {
					changes = append(changes, networkChange{c.Version, ref})
				}
			}
			clear(buf[:n])
		}
	}
}

// serviceKind returns the networkKind for Services. They are sent again when the Docker networks of their Namespace
// change.
func serviceKind() networkKind {
	kind := networkKindOf(nodeproto.KindService, serviceDiffers, addService)
	followServices := kind.follow
	kind.follow = func(store *state.Store, from *state.Snapshot) networkFeed {
		affected := func(c state.Change[*corev1.Namespace]) (refs []nodeproto.NetworkRef) {
			if externalNetworksOf(c.Old) == externalNetworksOf(c.New) {
				return nil
			}
			for svc := range state.List[*corev1.Service](store.View(), keyOf(c).Name) {
				refs = append(refs, nodeproto.NetworkRef{Kind: kind.name, Namespace: svc.Namespace, Name: svc.Name})
			}
			return refs
		}
		namespaces := feedOf(state.Changes[*corev1.Namespace](store, from.Version), affected)
		return mergeFeeds(followServices(store, from), namespaces)
	}
	return kind
}

// externalNetworksOf accepts nil.
func externalNetworksOf(namespace *corev1.Namespace) string {
	if namespace == nil {
		return ""
	}
	return namespace.Annotations[dockeropts.ExternalNetworksAnnotation]
}

// policyKind returns the networkKind for NetworkPolicies. Nodes receive policies in resolved form. A policy is sent
// again whenever a change of a Pod, a Namespace or a Node affects the result.
func policyKind() networkKind {
	kind := networkKindOf(nodeproto.KindPolicy, nil, addPolicy)
	kind.follow = func(store *state.Store, from *state.Snapshot) networkFeed {
		index := netpolicy.NewIndex(from)
		return mergeFeeds(
			feedOf(state.Changes[*networkingv1.NetworkPolicy](store, from.Version),
				affectedPolicies(index.PolicyChanged)),
			feedOf(state.Changes[*corev1.Namespace](store, from.Version), affectedPolicies(index.NamespaceChanged)),
			feedOf(state.Changes[*corev1.Pod](store, from.Version), affectedPolicies(index.PodChanged)),
			feedOf(state.Changes[*corev1.Node](store, from.Version), affectedPolicies(index.NodeChanged)),
		)
	}
	return kind
}

// mergeFeeds combines several feeds into one.
func mergeFeeds(feeds ...networkFeed) networkFeed {
	return func() (all []networkChange, err error) {
		for _, feed := range feeds {
			changes, err := feed()
			if err != nil {
				return nil, err
			}
			all = append(all, changes...)
		}
		return all, nil
	}
}

// affectedPolicies adapts a method of netpolicy.Index for feedOf: it maps a change to the policies that it affects.
func affectedPolicies[T object.Object](
	index func(old, cur T) []state.Key,
) func(state.Change[T]) []nodeproto.NetworkRef {
	return func(c state.Change[T]) (refs []nodeproto.NetworkRef) {
		for _, key := range index(c.Old, c.New) {
			ref := nodeproto.NetworkRef{Kind: nodeproto.KindPolicy, Namespace: key.Namespace, Name: key.Name}
			refs = append(refs, ref)
		}
		return refs
	}
}

func addPolicy(r state.Reader, p *networkingv1.NetworkPolicy, resp *nodeproto.NetworkResponse) bool {
	resp.Policies = append(resp.Policies, netpolicy.Resolve(r, p))
	return true
}

// networkKindNamed returns the kind with this name, which must exist.
func networkKindNamed(name string) networkKind {
	return networkKinds[slices.IndexFunc(networkKinds, func(k networkKind) bool { return k.name == name })]
}

// serviceDiffers reports whether a change of a Service matters to nodes. Only the spec and nodeAnnotations
// matter. The generation increases only when the spec changes.
func serviceDiffers(old, cur *corev1.Service) bool {
	return old == nil || cur == nil || old.UID != cur.UID || old.Generation != cur.Generation ||
		!maps.Equal(nodeAnnotations(old), nodeAnnotations(cur))
}

// nodeAnnotations returns the annotations of a Service that nodes read, or nil if there are none.
func nodeAnnotations(svc *corev1.Service) map[string]string {
	if dockeropts.HasServiceNames(svc) { // it is headless, so it is no LoadBalancer
		named := &corev1.Service{}
		named.Annotations = map[string]string{dockeropts.NamesAnnotation: svc.Annotations[dockeropts.NamesAnnotation]}
		if retention.IsRetained(svc) { // a renamed service may inherit the addresses of its Pods
			return retention.Retain(named).GetAnnotations()
		}
		return named.Annotations
	}
	return traffic.BalancerAnnotations(svc)
}

func addService(r state.Reader, svc *corev1.Service, resp *nodeproto.NetworkResponse) bool {
	minimal := corev1.Service{ObjectMeta: minimalMeta(&svc.ObjectMeta, nil), Spec: svc.Spec}
	minimal.Annotations = nodeAnnotations(svc)
	if dockeropts.HasServiceNames(svc) {
		namespace, _ := state.Get[*corev1.Namespace](r, state.Key{Name: svc.Namespace})
		if networks := externalNetworksOf(namespace); networks != "" {
			minimal.Annotations[dockeropts.ExternalNetworksAnnotation] = networks
		}
	}
	resp.Services = append(resp.Services, minimal)
	return true
}

func sliceDiffers(_, _ *discoveryv1.EndpointSlice) bool { return true }

// sliceAnnotations are the annotations of an EndpointSlice that nodes read.
var sliceAnnotations = []string{
	traffic.DownAnnotation, traffic.StartingAnnotation, traffic.PausedAnnotation, traffic.ReplacementAnnotation,
	traffic.StandbyAnnotation,
}

func addSlice(_ state.Reader, s *discoveryv1.EndpointSlice, resp *nodeproto.NetworkResponse) bool {
	labels := map[string]string{discoveryv1.LabelServiceName: s.Labels[discoveryv1.LabelServiceName]}
	if owner := metav1.GetControllerOfNoCopy(s); owner == nil || owner.Kind != "Service" {
		labels[nodeproto.DeclaredSliceLabel] = "true"
	}
	meta := minimalMeta(&s.ObjectMeta, labels)
	for _, key := range sliceAnnotations {
		if value := s.Annotations[key]; value != "" {
			metav1.SetMetaDataAnnotation(&meta, key, value)
		}
	}
	resp.EndpointSlices = append(resp.EndpointSlices, discoveryv1.EndpointSlice{
		ObjectMeta:  meta,
		AddressType: s.AddressType,
		Ports:       s.Ports,
		Endpoints:   s.Endpoints,
	})
	return true
}

// minimalMeta returns only the metadata that nodes need.
func minimalMeta(m *metav1.ObjectMeta, labels map[string]string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: m.Namespace,
		Name:      m.Name,
		UID:       m.UID,
		Labels:    labels,
	}
}

// peerOf returns how a node's Pods are reached. ok is false if the node has no Pod range or address yet.
func peerOf(node *corev1.Node) (peer nodeproto.Peer, ok bool) {
	if node == nil || node.Spec.PodCIDR == "" {
		return nodeproto.Peer{}, false
	}
	var networks []string
	for _, a := range node.Status.Addresses {
		switch {
		case a.Type == corev1.NodeInternalIP && peer.Address == "":
			peer.Address = a.Address
		case a.Type == traffic.NodeNetwork:
			networks = append(networks, a.Address)
		}
	}
	_, excluded := node.Labels[corev1.LabelNodeExcludeBalancers]
	if !excluded && !object.NodeUnreachable(node) && !node.Spec.Unschedulable { // a cordoned node may be removed soon
		peer.Networks = strings.Join(networks, " ")
	}
	peer.Name = node.Name
	peer.Draining = nodestate.NodeDraining(node)
	peer.Zone = node.Labels[corev1.LabelTopologyZone]
	peer.PodCIDR = node.Spec.PodCIDR
	member := encryption.MemberOf(node)
	peer.Down = member.Down
	if !volumes.IsOutOfService(node) { // whoever has the machine now must not keep its tunnels
		peer.WireGuard = member.Status
	}
	return peer, peer.Address != ""
}
