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
	err := t.update(ctx, func(tx *knftables.Transaction, mappings portMappingSet) error {
		t.ensureChains(tx)
		for _, e := range portMappings(s, address) {
			switch present := mappings[e.withoutValue()]; present.value {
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
	withPorts := map[string]Sandbox{}
	for _, s := range sandboxes {
		if len(s.HostPorts) > 0 {
			withPorts[s.Key] = s
		}
	}
	return t.update(ctx, func(tx *knftables.Transaction, mappings portMappingSet) error {
		intact, err := t.chainsIntact()
		if err != nil {
			return err
		}
		if !intact {
			t.ensureChains(tx)
		}
		wanted, err := t.wantedMappings(withPorts)
		for _, e := range wanted {
			present, exists := mappings[e.withoutValue()]
			isOfAnotherSandbox := present.sandbox != "" && present.sandbox != e.sandbox
			isEdited := exists && present.value != e.value && !isOfAnotherSandbox
			if isEdited {
				present.remove(tx)
			}
			if isEdited || !exists {
				mappings[e.withoutValue()] = e
				e.add(tx)
			} else if !intact {
				tx.Add(e.frontendElement())
			}
		}
		return err
	})
}

// wantedMappings returns the mappings of the sandboxes that are connected. The sandboxes are indexed by their keys.
func (t *natTable) wantedMappings(sandboxes map[string]Sandbox) (wanted []portMapping, err error) {
	if len(sandboxes) == 0 {
		return nil, nil
	}
	owners, err := t.owners()
	for address, key := range owners {
		wanted = append(wanted, portMappings(sandboxes[key], address)...)
	}
	return wanted, err
}

// deleteStaleMappings removes the elements of sandboxes that are gone, from the table and from present. It returns the
// addresses to which they forwarded.
func (t *natTable) deleteStaleMappings(tx *knftables.Transaction, present portMappingSet) (map[netip.Addr]bool, error) {
	if len(present) == 0 {
		return nil, nil
	}
	owners, err := t.owners() // must come after present was listed: a sandbox gets its address before its ports
	if err != nil {
		return nil, err
	}
	stale := map[netip.Addr]bool{}
	for id, e := range present {
		owner, inUse := owners[e.target()]
		reassigned := owner != "" && e.sandbox != "" && owner != e.sandbox
		if !inUse || reassigned {
			e.remove(tx)
			delete(present, id)
			stale[e.target()] = true
		}
	}
	return stale, nil
}

// hostPortTargets returns the addresses to which ports are forwarded.
func (t *natTable) hostPortTargets() (addresses []netip.Addr, _ error) {
	for _, name := range []string{mapHostPorts, mapHostIPPorts} {
		elements, err := nft.ListElements(t.names.gateway, name)
		if err != nil {
			return nil, err
		}
		for _, e := range elements {
			var address [4]byte
			copy(address[:], e.Value) // the port follows
			addresses = append(addresses, netip.AddrFrom4(address))
		}
	}
	return addresses, nil
}

// listMappings returns the elements of the table's maps. A missing table has none.
func (t *natTable) listMappings(ctx context.Context, client knftables.Interface) (portMappingSet, error) {
	present := portMappingSet{}
	for _, name := range []string{mapHostPorts, mapHostIPPorts} {
		elements, err := nft.ListElements(t.names.gateway, name)
		if err != nil {
			return nil, err
		}
		if len(elements) == 0 {
			continue // the client runs the nft command, which is needed only for the comments
		}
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
