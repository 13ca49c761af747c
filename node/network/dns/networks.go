package dns

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
	"k8s.io/utils/third_party/forked/golang/btree"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// member is a Service whose Pods are on Docker's networks; see dockeropts.ServiceNames. What a name means there depends
// on who asks. A member is immutable.
type member struct {
	dockeropts.ServiceNames
	namespace, name string
	nameservers     []netip.Addr
	clients         []netip.Addr                          // the addresses of its Pods
	names           map[string][]netip.Addr               // by networkName
	external        map[string]dockeropts.ExternalNetwork // the networks that it joins in Docker

	// standby has the Pods in traffic.StandbyAnnotation; it is nil if there are none. Only their like can resolve them.
	standby   *member
	isStandby bool
}

// memberRow is an entry of a memberIndex. The member's namespace and name order rows with equal keys.
type memberRow struct {
	key, service string
	member       *member
}

// memberIndex finds members by a key that several may have.
type memberIndex struct{ *btree.BTree[memberRow] }

func newMemberIndex() memberIndex {
	less := func(a, b memberRow) bool { return a.key < b.key || a.key == b.key && a.service < b.service }
	return memberIndex{btree.New(btreeDegree, less)}
}

func (x memberIndex) find(key string) (found []*member) {
	x.AscendGreaterOrEqual(memberRow{key: key}, func(row memberRow) bool {
		if row.key == key {
			found = append(found, row.member)
		}
		return row.key == key
	})
	return found
}

// networkName is the key of a name on a network. It never equals an address, which is the other key of table.members.
func networkName(network, name string) string { return network + " " + strings.ToLower(name) }

// newMember returns nil for an ordinary Service.
func newMember(svc *corev1.Service, all []*discoveryv1.EndpointSlice) *member {
	if !dockeropts.HasServiceNames(svc) {
		return nil
	}
	names, _ := dockeropts.ServiceNamesOf(svc) // servers have validated it
	m := &member{ServiceNames: names, namespace: svc.Namespace, name: svc.Name}
	m.external, _ = dockeropts.ExternalNetworksRecord.Get(svc)
	for _, text := range names.Nameservers {
		if address, err := netip.ParseAddr(text); err == nil {
			m.nameservers = append(m.nameservers, address)
		}
	}
	var live, standby []memberPod
	for _, p := range selectedPods(all) {
		if p.isStandby {
			standby = append(standby, p)
		} else {
			live = append(live, p)
		}
	}
	if len(standby) > 0 {
		other := *m
		other.isStandby = true
		other.setPods(standby, standby)
		m.standby = &other
	}
	named := slices.DeleteFunc(slices.Clone(live), func(p memberPod) bool { return p.isTerminating })
	if len(named) == 0 {
		named = live
	}
	if len(named) == 0 {
		named = replacedPod(all)
	}
	m.setPods(live, named)
	return m
}

// setPods sets the Pods that may ask, and those that the names lead to.
func (m *member) setPods(clients, named []memberPod) {
	for _, p := range clients {
		m.clients = append(m.clients, p.address)
	}
	m.names = map[string][]netip.Addr{}
	for _, n := range m.Networks {
		m.addNames(n, named)
	}
}

// addressesFor returns what a name leads to for a client.
func (m *member) addressesFor(client *member, key string) []netip.Addr {
	isSameRelease := client.isStandby && m.standby != nil && m.namespace == client.namespace
	if isSameRelease && len(m.standby.names[key]) > 0 {
		return m.standby.names[key]
	}
	return m.names[key]
}

func (m *member) addNames(n dockeropts.NetworkNames, pods []memberPod) {
	var addresses []netip.Addr
	for i, p := range pods {
		addresses = append(addresses, p.address)
		if n.Numbered != "" {
			m.names[networkName(n.Network, n.Numbered+strconv.Itoa(i+1))] = []netip.Addr{p.address}
		}
		if len(n.Names) > 0 && p.name != "" {
			m.names[networkName(n.Network, p.name)] = []netip.Addr{p.address} // programs announce their host name
		}
	}
	for _, name := range n.Names {
		m.names[networkName(n.Network, name)] = addresses
	}
}

type memberPod struct {
	name          string
	address       netip.Addr
	isTerminating bool
	isStandby     bool
}

// selectedPods returns the Pods that a Service selects, sorted by name. It skips declared slices, by which a namespace
// could put another one's Pods on its network.
func selectedPods(all []*discoveryv1.EndpointSlice) (pods []memberPod) {
	for _, slice := range all {
		if slice.Labels[nodeproto.DeclaredSliceLabel] != "" {
			continue
		}
		standby := traffic.StandbyAddresses(slice)
		for _, e := range slice.Endpoints {
			if e.TargetRef == nil || len(e.Addresses) == 0 {
				continue
			}
			if address, err := netip.ParseAddr(e.Addresses[0]); err == nil {
				pods = append(pods, memberPod{
					name:          e.TargetRef.Name,
					address:       address,
					isTerminating: ptr.Deref(e.Conditions.Terminating, false),
					isStandby:     slices.Contains(standby, e.Addresses[0]),
				})
			}
		}
	}
	slices.SortFunc(pods, func(a, b memberPod) int { return strings.Compare(a.name, b.name) })
	return pods
}

// replacedPod returns the last Pod of a service that awaits its successor, if there is one. Connections to its address
// wait, and are then redirected.
func replacedPod(all []*discoveryv1.EndpointSlice) []memberPod {
	isDeclared := func(s *discoveryv1.EndpointSlice) bool { return s.Labels[nodeproto.DeclaredSliceLabel] != "" }
	addresses := traffic.ReplacementIn(slices.Values(slices.DeleteFunc(slices.Clone(all), isDeclared))).Addresses
	if len(addresses) == 0 {
		return nil
	}
	return []memberPod{{address: addresses[len(addresses)-1]}}
}

// rows returns the member's entries in table.members. A nil member has none.
func (m *member) rows() (rows []memberRow) {
	if m == nil {
		return nil
	}
	service := m.namespace + "/" + m.name
	for key := range m.names {
		rows = append(rows, memberRow{key, service, m})
	}
	for _, address := range m.clients {
		rows = append(rows, memberRow{address.String(), service, m})
	}
	if m.standby != nil {
		for _, address := range m.standby.clients {
			rows = append(rows, memberRow{address.String(), service, m.standby})
		}
	}
	return rows
}

func (m *member) sharesNetworkWith(other *member) bool {
	return slices.ContainsFunc(m.Networks, func(a dockeropts.NetworkNames) bool {
		return slices.ContainsFunc(other.Networks, func(b dockeropts.NetworkNames) bool {
			return a.Network == b.Network
		})
	})
}

// clientAt returns the member whose Pod has an address, or nil. Pods on the host's network are never clients, because
// they share their address.
func (t *table) clientAt(address netip.Addr) *member {
	if t.members.Len() == 0 {
		return nil
	}
	found := t.members.find(address.String())
	isPod := func(pods netip.Prefix) bool { return pods.Contains(address) }
	if len(found) == 0 || !slices.ContainsFunc(t.podCIDRs, isPod) {
		return nil
	}
	return found[0]
}

// findOnNetworks looks up a name as a client sees it. If ok is false, the name means what it means to any Pod.
//
// The name is accepted alone, and below the first domain of the client's search list. A later domain would be too
// late: musl stops searching at any name that exists, such as a namespace's.
func (t *table) findOnNetworks(client *member, name string) (result lookupResult, ok bool) {
	short, isSearched := strings.CutSuffix(name, "."+client.namespace+".svc."+zone)
	if !isSearched {
		if t.isAuthoritative(name) {
			return lookupResult{}, false
		}
		short = strings.TrimSuffix(name, ".")
	}
	for alias, target := range client.Links {
		if strings.EqualFold(alias, short) {
			short = strings.ToLower(target)
			break
		}
	}
	if addresses, ok := t.findName(client, short); ok {
		return lookupResult{exists: len(addresses) > 0, addresses: addresses}, true
	}
	own, _ := t.services.Get(serviceRow{key: client.namespace + "/" + short})
	return lookupResult{}, own.member != nil && !(isSearched && client.sharesNetworkWith(own.member))
}

// findName returns the addresses of a name on the client's networks. The client's own namespace comes first, even while
// its Pods are missing: two projects on one network may both have a service db.
func (t *table) findName(client *member, name string) (addresses []netip.Addr, ok bool) {
	isOwn := func(m *member, _ dockeropts.NetworkNames, _ string) bool { return m.namespace == client.namespace }
	if addresses, ok := t.findAmong(client, name, isOwn); ok {
		return addresses, true
	}
	if t.services.Has(serviceRow{key: client.namespace + "/" + name}) {
		return nil, false
	}
	addresses, ok = t.findAmong(client, name, func(_ *member, n dockeropts.NetworkNames, name string) bool {
		return n.Shared || !strings.Contains(name, ".")
	})
	// A service without Pods may be waiting for its takeover, while Compose still runs it.
	if foreign := t.foreign.find(client, name); len(addresses) == 0 && len(foreign) > 0 {
		return foreign, true
	}
	return addresses, ok
}

// findAmong returns the addresses from the client's first network on which an accepted member has the name. As in
// Docker, NAME.NETWORK is the name on that network.
func (t *table) findAmong(
	client *member, name string, accepts func(m *member, n dockeropts.NetworkNames, name string) bool,
) (addresses []netip.Addr, ok bool) {
	for _, n := range client.Networks {
		for _, name := range slices.Compact([]string{name, strings.TrimSuffix(name, "."+strings.ToLower(n.Network))}) {
			key := networkName(n.Network, name)
			for _, m := range t.members.find(key) {
				if accepts(m, n, name) {
					addresses, ok = append(addresses, m.addressesFor(client, key)...), true
				}
			}
		}
		if ok {
			slices.SortFunc(addresses, netip.Addr.Compare)
			return slices.Compact(addresses), true
		}
	}
	return nil, false
}

// ambiguousName returns the name that a client is searching for, such as plex.tv, if it is also SERVICE.NAMESPACE of a
// member. Docker has no such names, so there it means the domain. Only the first domain of the search list tells this
// search from a query for the Service's full name.
func (t *table) ambiguousName(client *member, name string) (bare string, ok bool) {
	if client == nil || !client.OutsideFirst {
		return "", false
	}
	short, isSearched := strings.CutSuffix(name, "."+client.namespace+".svc."+zone)
	labels := dns.SplitDomainName(short)
	if !isSearched || len(labels) < 2 || t.find(name).exists {
		return "", false
	}
	row, _ := t.services.Get(serviceRow{key: labels[len(labels)-1] + "/" + labels[len(labels)-2]})
	return short + ".", row.member != nil && t.findService(labels).exists
}
