package api

import (
	"iter"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/api/netpolicy"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// networkKind describes how one kind of object in a link.Network is derived from the store. The agent's side is in
// package link, under the same name.
type networkKind struct {
	name string // as in link.NetworkRef
	// follow returns a feed of the changes after a snapshot.
	follow func(store *state.Store, from *state.Snapshot) networkFeed
	// refs names all objects of the kind.
	refs func(r state.Reader) iter.Seq[link.NetworkRef]
	// add appends the object that ref names to resp. It reports whether there is one.
	add func(r state.Reader, ref link.NetworkRef, resp *link.NetworkResponse) bool
}

// networkFeed returns the changes of one kind since its last call.
type networkFeed func() ([]networkChange, error)

var networkKinds = []networkKind{
	networkKindOf(link.KindService, serviceDiffers, addService),
	networkKindOf(link.KindEndpointSlice, sliceDiffers, addSlice),
	peerKind(),
	policyKind(),
	hostKind(),
	challengeKind(),
}

// networkKindOf returns a kind whose objects are those of T. differs reports whether a change of an object matters to
// nodes; old or now may be nil. add appends an object to an answer, or returns false if nodes should not have it.
func networkKindOf[T object.Object](
	name string, differs func(old, now T) bool, add func(state.Reader, T, *link.NetworkResponse) bool,
) networkKind {
	refTo := func(o T) link.NetworkRef {
		return link.NetworkRef{Kind: name, Namespace: o.GetNamespace(), Name: o.GetName()}
	}
	return networkKind{
		name: name,
		follow: func(store *state.Store, from *state.Snapshot) networkFeed {
			return feedOf(state.Changes[T](store, from.Version), func(c state.Change[T]) []link.NetworkRef {
				switch {
				case !differs(c.Old, c.New):
					return nil
				case object.Object(c.New) == object.Object(*new(T)):
					return []link.NetworkRef{refTo(c.Old)}
				}
				return []link.NetworkRef{refTo(c.New)}
			})
		},
		refs: func(r state.Reader) iter.Seq[link.NetworkRef] {
			return func(yield func(link.NetworkRef) bool) {
				for o := range state.List[T](r, "") {
					if !yield(refTo(o)) {
						return
					}
				}
			}
		},
		add: func(r state.Reader, ref link.NetworkRef, resp *link.NetworkResponse) bool {
			o, ok := state.Get[T](r, state.Key{Namespace: ref.Namespace, Name: ref.Name})
			return ok && add(r, o, resp)
		},
	}
}

// feedOf turns a feed of the store into a networkFeed. affected maps each change to the network objects it affects.
func feedOf[T object.Object](feed *state.Feed[T], affected func(state.Change[T]) []link.NetworkRef) networkFeed {
	buf := make([]state.Change[T], watchBatch)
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

// policyKind returns the networkKind for NetworkPolicies. Nodes receive policies in resolved form. A policy is sent
// again whenever a change of a Pod or a Namespace affects the result.
func policyKind() networkKind {
	kind := networkKindOf(link.KindPolicy, nil, addPolicy)
	kind.follow = func(store *state.Store, from *state.Snapshot) networkFeed {
		index := netpolicy.NewIndex(from)
		return mergeFeeds(
			feedOf(state.Changes[*networkingv1.NetworkPolicy](store, from.Version), policies(index.Policy)),
			feedOf(state.Changes[*corev1.Namespace](store, from.Version), policies(index.Namespace)),
			feedOf(state.Changes[*corev1.Pod](store, from.Version), policies(index.Pod)),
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

// policies adapts a method of netpolicy.Index for feedOf: it maps a change to the policies that it affects.
func policies[T object.Object](index func(old, now T) []state.Key) func(state.Change[T]) []link.NetworkRef {
	return func(c state.Change[T]) []link.NetworkRef {
		var refs []link.NetworkRef
		for _, key := range index(c.Old, c.New) {
			refs = append(refs, link.NetworkRef{Kind: link.KindPolicy, Namespace: key.Namespace, Name: key.Name})
		}
		return refs
	}
}

func addPolicy(r state.Reader, p *networkingv1.NetworkPolicy, resp *link.NetworkResponse) bool {
	resp.Policies = append(resp.Policies, netpolicy.Resolve(r, p))
	return true
}

// kindNamed returns the kind with this name, which must exist.
func kindNamed(name string) networkKind {
	return networkKinds[slices.IndexFunc(networkKinds, func(k networkKind) bool { return k.name == name })]
}

// serviceDiffers reports whether a change of a Service matters to nodes. Only the spec and the LoadBalancer annotations
// do. The generation increases only when the spec changes.
func serviceDiffers(old, now *corev1.Service) bool {
	return old == nil || now == nil || old.UID != now.UID || old.Generation != now.Generation ||
		!maps.Equal(object.BalancerAnnotations(old), object.BalancerAnnotations(now))
}

func addService(_ state.Reader, svc *corev1.Service, resp *link.NetworkResponse) bool {
	lean := corev1.Service{ObjectMeta: leanMeta(&svc.ObjectMeta, nil), Spec: svc.Spec}
	lean.Annotations = object.BalancerAnnotations(svc)
	resp.Services = append(resp.Services, lean)
	return true
}

func sliceDiffers(_, _ *discoveryv1.EndpointSlice) bool { return true }

func addSlice(_ state.Reader, s *discoveryv1.EndpointSlice, resp *link.NetworkResponse) bool {
	labels := map[string]string{discoveryv1.LabelServiceName: s.Labels[discoveryv1.LabelServiceName]}
	resp.EndpointSlices = append(resp.EndpointSlices, discoveryv1.EndpointSlice{
		ObjectMeta:  leanMeta(&s.ObjectMeta, labels),
		AddressType: s.AddressType,
		Ports:       s.Ports,
		Endpoints:   s.Endpoints,
	})
	return true
}

// leanMeta returns only the metadata that nodes need.
func leanMeta(m *metav1.ObjectMeta, labels map[string]string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: m.Namespace,
		Name:      m.Name,
		UID:       m.UID,
		Labels:    labels,
	}
}

// peerOf returns how a node's Pods are reached. ok is false if the node has no range or address yet.
func peerOf(node *corev1.Node) (peer link.Peer, ok bool) {
	if node == nil || node.Spec.PodCIDR == "" {
		return link.Peer{}, false
	}
	var networks []string
	for _, a := range node.Status.Addresses {
		switch {
		case a.Type == corev1.NodeInternalIP && peer.Address == "":
			peer.Address = a.Address
		case a.Type == object.NodeNetwork:
			networks = append(networks, a.Address)
		}
	}
	_, excluded := node.Labels[corev1.LabelNodeExcludeBalancers]
	if !excluded && !object.Silent(node) && !node.Spec.Unschedulable { // a cordoned node may be removed soon
		peer.Networks = strings.Join(networks, " ")
	}
	peer.Name = node.Name
	peer.PodCIDR = node.Spec.PodCIDR
	return peer, peer.Address != ""
}
