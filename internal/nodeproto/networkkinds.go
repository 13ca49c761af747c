package nodeproto

import (
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
)

// NetworkKinds names the kinds of objects that this version keeps in a Network. put, remove and Response handle each of
// them. The server's side is networkKinds in package nodeapi.
func NetworkKinds() []string {
	return []string{KindPeer, KindService, KindEndpointSlice, KindPolicy, KindHost, KindChallenge}
}

// put adds the objects in resp to n, replacing existing objects with the same name. It stores copies: a pointer into
// resp would keep all of resp in memory.
func (n *Network) put(resp *NetworkResponse, changed *NetworkChange) {
	for _, peer := range resp.Peers {
		n.Peers[peer.Name] = peer
		changed.Peers = true
	}
	for _, svc := range resp.Services {
		key := types.NamespacedName{Namespace: svc.Namespace, Name: svc.Name}
		n.Services[key] = &svc
		changed.Services = append(changed.Services, key)
	}
	for _, slice := range resp.EndpointSlices {
		n.removeSlice(keyOf(&slice), changed) // it may have belonged to another Service
		n.PutSlice(&slice)
		changed.Services = append(changed.Services, serviceOf(&slice))
	}
	for _, p := range resp.Policies {
		n.Policies[types.NamespacedName{Namespace: p.Namespace, Name: p.Name}] = &p
		changed.Policies = true
	}
	for _, host := range resp.Hosts {
		n.Hosts[host.Key()] = &host
		changed.Hosts = append(changed.Hosts, host.Key())
	}
	for _, c := range resp.Challenges {
		n.Challenges[c.Token] = c.KeyAuthorization
		changed.Challenges = true
	}
}

// remove drops an object. A missing object is not an error.
func (n *Network) remove(gone NetworkRef, changed *NetworkChange) {
	key := types.NamespacedName{Namespace: gone.Namespace, Name: gone.Name}
	switch gone.Kind {
	case KindPeer:
		delete(n.Peers, key.Name)
		changed.Peers = true
	case KindService:
		delete(n.Services, key)
		changed.Services = append(changed.Services, key)
	case KindEndpointSlice:
		n.removeSlice(key, changed)
	case KindPolicy:
		delete(n.Policies, key)
		changed.Policies = true
	case KindHost:
		delete(n.Hosts, key.Name)
		changed.Hosts = append(changed.Hosts, key.Name)
	case KindChallenge:
		delete(n.Challenges, key.Name)
		changed.Challenges = true
	}
}

// PutSlice adds an EndpointSlice, or replaces the one with the same name.
func (n *Network) PutSlice(s *discoveryv1.EndpointSlice) {
	service := serviceOf(s)
	if n.Slices[service] == nil {
		n.Slices[service] = map[string]*discoveryv1.EndpointSlice{}
	}
	n.Slices[service][s.Name] = s
	n.sliceOwners[keyOf(s)] = service
}

func (n *Network) removeSlice(key types.NamespacedName, changed *NetworkChange) {
	service, known := n.sliceOwners[key]
	if !known {
		return
	}
	delete(n.sliceOwners, key)
	delete(n.Slices[service], key.Name)
	if len(n.Slices[service]) == 0 {
		delete(n.Slices, service)
	}
	changed.Services = append(changed.Services, service)
}

func keyOf(s *discoveryv1.EndpointSlice) types.NamespacedName {
	return types.NamespacedName{Namespace: s.Namespace, Name: s.Name}
}

// serviceOf returns the Service that an EndpointSlice's label names.
func serviceOf(s *discoveryv1.EndpointSlice) types.NamespacedName {
	return types.NamespacedName{Namespace: s.Namespace, Name: s.Labels[discoveryv1.LabelServiceName]}
}
