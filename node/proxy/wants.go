package proxy

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/node/nft"
)

// chain is a regular chain. For session affinity, it has a set of the same name with its clients' addresses.
type chain struct {
	rules   []string
	clients int32 // for how many seconds a client stays in the set; 0 if there is none
}

// wants is the content of the table for some routes.
type wants struct {
	elements []element
	chains   map[string]chain
}

// insideOffset is added to the endpoint numbers for clients inside the cluster, if outside clients have other
// endpoints. No Service has that many endpoints, so the numbers never collide.
const insideOffset = 1 << 20

// wantsOf turns routes into elements and chains.
func wantsOf(routes []route) wants {
	w := wants{chains: map[string]chain{}}
	for i := range routes {
		w.add(&routes[i])
	}
	return w
}

func (w *wants) add(r *route) {
	if r.protocol == "" {
		w.member(setAddresses, rawAddress(r.address))
		return
	}
	if r.refusal != "" {
		w.verdict(r.pick(mapRefused, mapRefusedNodePorts), r, verdictOf(r.refusal))
	}
	if r.yields {
		w.member(setYielding, r.raw())
	}
	w.forward(r)
	if r.protocol == "tcp" {
		w.recognise(r)
	}
	for _, e := range r.known {
		if e.local { // Pods of other nodes do not reach themselves through this one
			ip := rawAddress(e.address.Addr())
			w.member(setHairpin, ip+ip)
		}
	}
}

// recognise adds the elements by which invalidRules recognises the frontend's packets. Cluster addresses and Pods have
// sets of their own.
func (w *wants) recognise(r *route) {
	if r.outside && !r.yields {
		w.member(r.pick(setOutside, setNodePorts), r.raw())
	}
	for _, e := range r.known {
		if e.external {
			w.member(setExternal, rawTarget(e.address))
		}
	}
}

func (w *wants) member(set, key string) {
	w.elements = append(w.elements, element{Set: set, Key: key})
}

// verdict adds the frontend and its verdict to a map.
func (w *wants) verdict(set string, r *route, verdict string) {
	w.elements = append(w.elements, element{
		Set:     set,
		Key:     r.raw(),
		Value:   verdict,
		Verdict: true,
	})
}

// drop stands in place of a chain's name for a refusal that silently drops packets.
const drop = "drop"

func verdictOf(chain string) string {
	if chain == drop {
		return nft.Drop
	}
	return nft.Verdict(unix.NFT_GOTO, chain)
}

// forward sends the frontend's connections to its endpoints.
func (w *wants) forward(r *route) {
	all := r.entry()
	if r.inside == nil {
		w.dispatch(r, r.target, all, 0)
		return
	}
	if len(r.endpoints)+len(r.inside.endpoints) > 0 {
		w.lead(all, r, r.pick(chainByClient, chainNodePortByClient))
	}
	w.dispatch(r, r.target, r.pick(mapOutside, mapOutsideNodePorts), 0)
	w.dispatch(r, *r.inside, r.pick(mapInside, mapInsideNodePorts), insideOffset)
}

// entry returns the map that packets to the frontend are looked up in first.
func (r *route) entry() string {
	if r.yields {
		return mapYielding
	}
	return r.pick(mapServices, mapNodePorts)
}

// lead adds an element to a map that sends the frontend's packets to a chain. Packets from clients that may not connect
// are left untranslated.
func (w *wants) lead(set string, r *route, chain string) {
	if r.admits != nil && set == r.entry() {
		chain = w.guard(r, chain)
	}
	w.verdict(set, r, verdictOf(chain))
}

// pick returns the first name if the frontend has an address, and the second if it is a node port.
func (r *route) pick(address, node string) string {
	if r.address.IsValid() {
		return address
	}
	return node
}

// key returns the frontend as text.
func (r *route) key() string {
	if r.address.IsValid() {
		return r.address.String() + " . " + r.protocol + " . " + strconv.Itoa(int(r.port))
	}
	return r.protocol + " . " + strconv.Itoa(int(r.port))
}

// dispatch adds the frontend to a map, with a chain that spreads its connections over the endpoints.
func (w *wants) dispatch(r *route, to target, dispatcher string, offset int) {
	if len(to.endpoints) == 0 {
		return
	}
	if r.affinity > 0 {
		w.lead(dispatcher, r, w.sticky(r, to))
		return
	}
	b := balance{
		protocol: r.protocol,
		keep:     to.keep,
		count:    len(to.endpoints),
		offset:   offset,
		node:     !r.address.IsValid(),
	}
	w.chains[b.chain()] = chain{rules: b.rules()}
	w.lead(dispatcher, r, b.chain())
	set := b.endpoints()
	key := rawPort(r.port)
	if !b.node {
		key = rawAddress(r.address) + key
	}
	for i, e := range to.endpoints {
		w.elements = append(w.elements, element{Set: set, Key: key + rawDrawn(offset+i), Value: rawTarget(e)})
	}
}

// balance describes a chain that draws a number and looks up the endpoint with that number. All frontends with the same
// number of endpoints share it.
type balance struct {
	protocol string
	keep     keep
	count    int
	offset   int
	node     bool
}

// spreadPrefix begins the names of shared chains.
const spreadPrefix = "spread-"

func (b balance) chain() string {
	name := spreadPrefix + b.protocol + "-" + string(b.keep) + "-" + strconv.Itoa(b.count)
	if b.node {
		name += "-node"
	}
	if b.offset > 0 {
		name += "-inside"
	}
	return name
}

// endpointsSuffix ends the names of the maps of endpoints.
const endpointsSuffix = "-endpoints"

// endpoints returns the name of the map in which the chain looks endpoints up.
func (b balance) endpoints() string {
	if b.node {
		return b.protocol + "-node" + endpointsSuffix
	}
	return b.protocol + endpointsSuffix
}

func (b balance) rules() []string {
	number := fmt.Sprintf("numgen random mod %d offset %d", b.count, b.offset)
	key := b.protocol + " dport . " + number
	if !b.node {
		key = "ip daddr . " + key
	}
	return append(markRules(b.keep), "meta l4proto "+b.protocol+" dnat ip to "+key+" map @"+b.endpoints())
}

// markRules returns the rules that mark a connection as translated and, for some clients, as one to masquerade.
func markRules(k keep) []string {
	translated := fmt.Sprintf("ct mark set ct mark | 0x%x", Mark)
	masquerade := fmt.Sprintf("ct mark set ct mark | 0x%x", Mark|masqueradeMark)
	switch k {
	case keepAll:
		return []string{translated}
	case keepPods:
		return []string{translated, "ip saddr != @" + setPods + " " + masquerade}
	}
	return []string{masquerade}
}

// sticky adds the chains of a frontend with session affinity, one for itself and one for each endpoint, and returns the
// name of the first. All frontends of a Service's port share the chains of endpoints, which stay when other endpoints
// come and go.
func (w *wants) sticky(r *route, to target) string {
	rules := markRules(to.keep)
	var draws []string
	for i, e := range to.endpoints {
		name := w.stickyEndpoint(r, e)
		rules = append(rules, "ip saddr @"+name+" goto "+name)
		draws = append(draws, fmt.Sprintf("%d : goto %s", i, name))
	}
	rules = append(rules, fmt.Sprintf("numgen random mod %d vmap { %s }", len(draws), strings.Join(draws, " , ")))
	name := "sticky-" + digest(r.name, r.key(), string(to.keep))
	w.chains[name] = chain{rules: rules}
	return name
}

func (w *wants) stickyEndpoint(r *route, e netip.AddrPort) string {
	name := "keep-" + digest(r.name, r.protocol, e.String(), strconv.Itoa(int(r.affinity)))
	w.chains[name] = chain{clients: r.affinity, rules: []string{
		"update @" + name + " { ip saddr }",
		"meta l4proto " + r.protocol + " dnat ip to " + e.String(),
	}}
	return name
}

func digest(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:10])
}
