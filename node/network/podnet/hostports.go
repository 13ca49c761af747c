package podnet

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

// portMapping is a forwarded port in one of the two maps.
type portMapping struct {
	mapName, key, value string
	sandbox             string // sandbox key, stored as the element's comment; empty if an older agent wrote it
}

func portMappings(s Sandbox, address netip.Addr) []portMapping {
	var elements []portMapping
	for _, p := range s.HostPorts {
		e := portMapping{
			mapName: mapHostPorts,
			key:     nftProtocol(p.Protocol) + " . " + strconv.Itoa(int(p.HostPort)),
			value:   address.String() + " . " + strconv.Itoa(int(p.Port)),
			sandbox: s.Key,
		}
		if p.HostIP.IsValid() && !p.HostIP.IsUnspecified() {
			e.mapName = mapHostIPPorts
			e.key = p.HostIP.String() + " . " + e.key
		}
		elements = append(elements, e)
	}
	return elements
}

func nftProtocol(p corev1.Protocol) string {
	if p == "" {
		return "tcp"
	}
	return strings.ToLower(string(p))
}

// withoutValue returns only the element's map name and key. Together they identify the element.
func (e portMapping) withoutValue() portMapping { return portMapping{mapName: e.mapName, key: e.key} }

// target returns the address to which the port is forwarded.
func (e portMapping) target() netip.Addr {
	text, _, _ := strings.Cut(e.value, " ")
	address, _ := netip.ParseAddr(text)
	return address
}

// port returns the port as users write it, like 80/tcp.
func (e portMapping) port() string {
	parts := strings.Split(e.key, " . ")
	return parts[len(parts)-1] + "/" + parts[len(parts)-2]
}

func (e portMapping) mapElement() *knftables.Element {
	return &knftables.Element{
		Map:     e.mapName,
		Key:     strings.Split(e.key, " . "),
		Value:   strings.Split(e.value, " . "),
		Comment: &e.sandbox,
	}
}

// frontendElement returns the element by which rules recognize packets for the port, even those that conntrack marks
// invalid.
func (e portMapping) frontendElement() *knftables.Element {
	return &knftables.Element{Set: e.mapName + frontendsSuffix, Key: strings.Split(e.key, " . ")}
}

func (e portMapping) add(tx *knftables.Transaction) {
	tx.Add(e.mapElement())
	tx.Add(e.frontendElement())
}

func (e portMapping) remove(tx *knftables.Transaction) {
	tx.Delete(e.mapElement())
	addFrontends(tx) // older agents did not create these sets and elements, and deleting a missing one would fail
	tx.Add(e.frontendElement())
	tx.Delete(e.frontendElement())
}

// addHostPorts forwards a sandbox's host ports to its address. If a port is already forwarded to another address, the
// error names that address.
func (t *natTable) addHostPorts(ctx context.Context, s Sandbox, address netip.Addr) error {
	if len(s.HostPorts) == 0 {
		return nil
	}
	err := t.update(ctx, func(_ knftables.Interface, tx *knftables.Transaction, state hostPortState) error {
		t.ensureChains(tx)
		for _, e := range portMappings(s, address) {
			switch present := state.ports[e.withoutValue()]; present.value {
			case "":
				e.add(tx)
			case e.value:
			default:
				return fmt.Errorf("host port %s is already in use by the Pod with address %s",
					e.port(), present.target())
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return t.clearConntrackForPorts(address, s.HostPorts)
}

// sync corrects drift in the table, including the host ports of these sandboxes. It skips sandboxes that are no longer
// connected. If there is no drift, sync writes nothing.
func (t *natTable) sync(ctx context.Context, sandboxes []Sandbox) error {
	byKey := map[string]Sandbox{}
	for _, s := range sandboxes {
		byKey[s.Key] = s
	}
	err := t.update(ctx, func(client knftables.Interface, tx *knftables.Transaction, state hostPortState) error {
		intact, err := t.chainsIntact(ctx, client)
		if err != nil {
			return err
		}
		repair := !intact || !t.chainsCurrent.Load()
		if repair {
			t.ensureChains(tx)
		}
		for address, key := range state.owners {
			for _, e := range portMappings(byKey[key], address) {
				if _, present := state.ports[e.withoutValue()]; !present {
					state.ports[e.withoutValue()] = e
					e.add(tx)
				} else if repair {
					tx.Add(e.frontendElement())
				}
			}
		}
		return nil
	})
	if err == nil {
		t.chainsCurrent.Store(true)
	}
	return err
}

// deleteStaleMappings removes the elements of sandboxes that are gone, from the table and from state. It returns the
// addresses to which they forwarded.
func deleteStaleMappings(tx *knftables.Transaction, state hostPortState) map[netip.Addr]bool {
	stale := map[netip.Addr]bool{}
	for id, e := range state.ports {
		owner, inUse := state.owners[e.target()]
		reassigned := owner != "" && e.sandbox != "" && owner != e.sandbox
		if !inUse || reassigned {
			e.remove(tx)
			delete(state.ports, id)
			stale[e.target()] = true
		}
	}
	return stale
}

// hostPortTargets returns the addresses to which ports are forwarded.
func (t *natTable) hostPortTargets(ctx context.Context) (addresses []netip.Addr, err error) {
	client, err := nft.Open(t.names.gateway)
	if err != nil {
		return nil, err
	}
	present, err := t.listMappings(ctx, client)
	for _, e := range present {
		addresses = append(addresses, e.target())
	}
	return addresses, err
}

// listMappings returns the elements of the table's maps, indexed by withoutValue. A missing table has none.
func (t *natTable) listMappings(ctx context.Context, client knftables.Interface) (map[portMapping]portMapping, error) {
	present := map[portMapping]portMapping{}
	for _, name := range []string{mapHostPorts, mapHostIPPorts} {
		listed, err := client.ListElements(ctx, "map", name)
		if knftables.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("list nftables map %s of table %s: %w", name, t.names.gateway, err)
		}
		for _, e := range listed {
			mapping := portMapping{
				mapName: name,
				key:     strings.Join(e.Key, " . "),
				value:   strings.Join(e.Value, " . "),
				sandbox: ptr.Deref(e.Comment, ""),
			}
			present[mapping.withoutValue()] = mapping
		}
	}
	return present, nil
}
