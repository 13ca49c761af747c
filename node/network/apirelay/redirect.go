package apirelay

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

var apiService = types.NamespacedName{Namespace: metav1.NamespaceDefault, Name: "kubernetes"}

// Apply is the type of routing.Subscriber's Apply.
type Apply = func(ctx context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error

// Redirect wraps the router for Services. If this node needs the relay, that router sees it as the API's only endpoint.
func (r *Relay) Redirect(services Apply) Apply {
	var current netip.AddrPort // zero while there is no relay
	var slice *discoveryv1.EndpointSlice
	return func(ctx context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
		var err error
		if changed.Full || changed.Peers || slices.Contains(changed.Services, apiService) {
			previous := current
			current, err = r.update(ctx, n)
			if current != previous {
				slice = sliceFor(current)
				changed.Full = true
			}
		}
		if current.IsValid() {
			n = withAPISlice(n, slice)
		}
		return errors.Join(err, services(ctx, n, changed))
	}
}

// update starts or stops the relay, and returns its address, which is zero if it does not run.
func (r *Relay) update(ctx context.Context, n *nodeproto.Network) (netip.AddrPort, error) {
	pods, err := netip.ParsePrefix(n.Peers[r.config.Node].PodCIDR)
	servers := r.config.relayTargets(n)
	if err != nil || len(servers) == 0 {
		r.closeListener()
		return netip.AddrPort{}, nil
	}
	return r.listen(ctx, pods, servers)
}

// relayTargets returns the servers to relay to, or none if the kernel can do the work.
func (c Config) relayTargets(n *nodeproto.Network) []string {
	own, _ := netip.ParseAddr(n.Peers[c.Node].Address)
	allPods, _ := netip.ParsePrefix(n.Ranges.Pods)
	endpoints := apiEndpoints(n)
	var ipv6 []string
	for _, e := range endpoints {
		switch {
		case e.Addr().Is6():
			ipv6 = append(ipv6, e.String())
		case !own.Is6() || allPods.Contains(e.Addr()): // the second is `mainstay up` on loopback
			return nil
		}
	}
	if len(ipv6) == 0 && len(endpoints) > 0 { // the servers have both families, and this node has only IPv6
		return hostPorts(c.Servers)
	}
	return ipv6
}

// hostPorts removes the scheme that --server may have.
func hostPorts(servers []string) (all []string) {
	for _, server := range servers {
		all = append(all, strings.TrimSuffix(strings.TrimPrefix(server, "https://"), "/"))
	}
	return all
}

func apiEndpoints(n *nodeproto.Network) (all []netip.AddrPort) {
	for _, slice := range n.EndpointSlicesOf(apiService) {
		if len(slice.Ports) == 0 || slice.Ports[0].Port == nil {
			continue
		}
		for _, e := range slice.Endpoints {
			for _, text := range e.Addresses {
				if address, err := netip.ParseAddr(text); err == nil {
					all = append(all, netip.AddrPortFrom(address, uint16(*slice.Ports[0].Port)))
				}
			}
		}
	}
	return all
}

func sliceFor(relay netip.AddrPort) *discoveryv1.EndpointSlice {
	return &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: apiService.Namespace, Name: apiService.Name},
		AddressType: discoveryv1.AddressTypeIPv4,
		Endpoints:   []discoveryv1.Endpoint{{Addresses: []string{relay.Addr().String()}}},
		Ports:       []discoveryv1.EndpointPort{{Name: new("https"), Port: new(int32(relay.Port()))}},
	}
}

// withAPISlice returns a copy of n in which the API has only this slice.
func withAPISlice(n *nodeproto.Network, slice *discoveryv1.EndpointSlice) *nodeproto.Network {
	redirected := *n
	redirected.Slices = maps.Clone(n.Slices)
	redirected.Slices[apiService] = map[string]*discoveryv1.EndpointSlice{slice.Name: slice}
	return &redirected
}
