package podnet

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/knftables"
)

// element is a forwarded port in one of the two maps.
type element struct{ mapName, key, value string }

func elementsOf(address netip.Addr, ports []HostPort) []element {
	var elements []element
	for _, p := range ports {
		e := element{
			mapName: anyPorts,
			key:     protocol(p.Protocol) + " . " + strconv.Itoa(int(p.HostPort)),
			value:   address.String() + " . " + strconv.Itoa(int(p.Port)),
		}
		if p.HostIP.IsValid() && !p.HostIP.IsUnspecified() {
			e.mapName = oneIP
			e.key = p.HostIP.String() + " . " + e.key
		}
		elements = append(elements, e)
	}
	return elements
}

func protocol(p corev1.Protocol) string {
	if p == "" {
		return "tcp"
	}
	return strings.ToLower(string(p))
}

// slot returns the element without its value. A map holds each slot once.
func (e element) slot() element { return element{mapName: e.mapName, key: e.key} }

// port returns the port as people write it, like 80/tcp.
func (e element) port() string {
	parts := strings.Split(e.key, " . ")
	return parts[len(parts)-1] + "/" + parts[len(parts)-2]
}

func (e element) object() *knftables.Element {
	return &knftables.Element{
		Map:   e.mapName,
		Key:   strings.Split(e.key, " . "),
		Value: strings.Split(e.value, " . "),
	}
}

// frontend returns the element by which rules recognise packets for the port, even those that connection tracking calls
// invalid.
func (e element) frontend() *knftables.Element {
	return &knftables.Element{Set: e.mapName + frontends, Key: strings.Split(e.key, " . ")}
}

func (e element) add(tx *knftables.Transaction) {
	tx.Add(e.object())
	tx.Add(e.frontend())
}

func (e element) remove(tx *knftables.Transaction) {
	tx.Delete(e.object())
	addFrontends(tx) // older agents did not make these sets and elements, and deleting a missing one would fail
	tx.Add(e.frontend())
	tx.Delete(e.frontend())
}

// add forwards ports to an address. If a port is already forwarded to another address, the error names that address.
func (r *rules) add(ctx context.Context, address netip.Addr, ports []HostPort) error {
	err := r.update(ctx, func(_ knftables.Interface, tx *knftables.Transaction, now forwarded) error {
		r.skeleton(tx)
		for _, e := range elementsOf(address, ports) {
			switch value := now.ports[e.slot()]; value {
			case "":
				e.add(tx)
			case e.value:
			default:
				holder, _, _ := strings.Cut(value, " ")
				return fmt.Errorf("host port %s is taken by the Pod with address %s", e.port(), holder)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.endOthers(address, ports)
}

// sync repairs the table. wanted has the ports to forward to each address; addresses whose sandbox is gone are skipped.
// If everything is in order, sync writes nothing.
func (r *rules) sync(ctx context.Context, wanted map[netip.Addr][]HostPort) error {
	err := r.update(ctx, func(nft knftables.Interface, tx *knftables.Transaction, now forwarded) error {
		whole, err := r.whole(ctx, nft)
		if err != nil {
			return err
		}
		repair := !whole || !r.written.Load()
		if repair {
			r.skeleton(tx)
		}
		for address, ports := range wanted {
			if !now.held[address] {
				continue
			}
			for _, e := range elementsOf(address, ports) {
				if now.ports[e.slot()] == "" {
					now.ports[e.slot()] = e.value
					e.add(tx)
				} else if repair {
					tx.Add(e.frontend())
				}
			}
		}
		return nil
	})
	if err == nil {
		r.written.Store(true)
	}
	return err
}

// drop removes, from the table and from present, the elements that lead to addresses no sandbox holds. It returns those
// addresses.
func drop(tx *knftables.Transaction, present map[element]string, held map[netip.Addr]bool) map[netip.Addr]bool {
	left := map[netip.Addr]bool{}
	for slot, value := range present {
		target, _ := netip.ParseAddr(strings.Fields(value)[0])
		if !held[target] {
			element{mapName: slot.mapName, key: slot.key, value: value}.remove(tx)
			delete(present, slot)
			left[target] = true
		}
	}
	return left
}

// targets returns the addresses to which ports are forwarded.
func (r *rules) targets(ctx context.Context) (addresses []netip.Addr, err error) {
	nft, err := r.open()
	if err != nil {
		return nil, err
	}
	present, err := r.elements(ctx, nft)
	for _, value := range present {
		address, _ := netip.ParseAddr(strings.Fields(value)[0])
		addresses = append(addresses, address)
	}
	return addresses, err
}

// elements returns the value of each slot in the table's maps. A missing table has none.
func (r *rules) elements(ctx context.Context, nft knftables.Interface) (map[element]string, error) {
	present := map[element]string{}
	for _, name := range []string{anyPorts, oneIP} {
		listed, err := nft.ListElements(ctx, "map", name)
		if knftables.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("list nftables map %s of table %s: %w", name, r.names.gateway, err)
		}
		for _, e := range listed {
			present[element{mapName: name, key: strings.Join(e.Key, " . ")}] = strings.Join(e.Value, " . ")
		}
	}
	return present, nil
}
