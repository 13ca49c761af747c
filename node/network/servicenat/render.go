package servicenat

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/node/network/nft"
)

// chain is a regular chain. A session affinity chain has a set of the same name that holds client addresses.
type chain struct {
	rules           []string
	affinitySeconds int32 // how long a client stays in the set; 0 if the chain has no set
}

// tableContent is the content of the table for some routes.
type tableContent struct {
	elements []element
	chains   map[string]chain
}

// insideOffset is added to the endpoint numbers for clients inside the cluster, if outside clients have other
// endpoints. No Service has that many endpoints, so the numbers never collide.
const insideOffset = 1 << 20

// renderRoutes turns routes into elements and chains.
func renderRoutes(routes []route) tableContent {
	content := tableContent{chains: map[string]chain{}}
	for i := range routes {
		content.addRoute(&routes[i])
	}
	return content
}

func (t *tableContent) addRoute(r *route) {
	if r.protocol == "" {
		t.addSetElement(setAddresses, rawAddress(r.address))
		return
	}
	if r.noEndpointAction != "" {
		t.addVerdict(r.byFrontendType(mapRefused, mapRefusedNodePorts), r, verdictOf(r.noEndpointAction))
	}
	if r.yields() {
		t.addSetElement(setYielding, r.raw())
	} else if r.outside {
		t.addSetElement(setOutside, r.raw())
	}
	t.addForwarding(r)
	if r.protocol == "tcp" {
		t.addInvalidPacketElements(r)
	}
	for _, e := range r.allEndpoints {
		if e.local { // Pods of other nodes do not send hairpin traffic through this node
			ip := rawAddress(e.address.Addr())
			t.addSetElement(setHairpin, ip+ip)
		}
	}
}

// addInvalidPacketElements adds the elements by which invalidRules recognizes endpoints that are not Pods.
func (t *tableContent) addInvalidPacketElements(r *route) {
	for _, e := range r.allEndpoints {
		if e.external {
			t.addSetElement(setExternal, rawTarget(e.address))
		}
	}
}

func (t *tableContent) addSetElement(set, key string) {
	t.elements = append(t.elements, element{Set: set, Key: key})
}

// addVerdict adds the frontend and its verdict to a map.
func (t *tableContent) addVerdict(set string, r *route, verdict string) {
	t.elements = append(t.elements, element{
		Set:     set,
		Key:     r.raw(),
		Value:   verdict,
		Verdict: true,
	})
}

// actionDrop is used in place of a chain name to drop packets silently.
const actionDrop = "drop"

func verdictOf(chain string) string {
	if chain == actionDrop {
		return nft.Drop
	}
	return nft.Verdict(unix.NFT_GOTO, chain)
}

// addForwarding sends the frontend's connections to its endpoints.
func (t *tableContent) addForwarding(r *route) {
	entryMap := r.entryMap()
	if r.inside == nil {
		t.addEndpoints(r, r.target, entryMap, 0)
		return
	}
	if len(r.endpoints)+len(r.inside.endpoints) > 0 {
		t.addGoto(entryMap, r, r.byFrontendType(chainByClient, chainNodePortByClient))
	}
	t.addEndpoints(r, r.target, r.byFrontendType(mapOutside, mapOutsideNodePorts), 0)
	t.addEndpoints(r, *r.inside, r.byFrontendType(mapInside, mapInsideNodePorts), insideOffset)
}

// entryMap returns the map that packets to the frontend are looked up in first.
func (r *route) entryMap() string {
	if r.balancerPort {
		return mapYielding
	}
	return r.byFrontendType(mapServices, mapNodePorts)
}

// addGoto adds an element to a map that sends the frontend's packets to a chain. Packets from clients that may not
// connect are left untranslated.
func (t *tableContent) addGoto(set string, r *route, chain string) {
	if r.sourceRanges != nil && set == r.entryMap() {
		chain = t.addSourceRangeChain(r, chain)
	}
	t.addVerdict(set, r, verdictOf(chain))
}

// byFrontendType returns the first name if the frontend has an address, and the second if it is a node port.
func (r *route) byFrontendType(address, node string) string {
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

// addEndpoints adds the frontend to a map, with a chain that spreads its connections over the endpoints.
func (t *tableContent) addEndpoints(r *route, to target, verdictMap string, offset int) {
	if len(to.endpoints) == 0 {
		return
	}
	if r.affinity > 0 {
		t.addGoto(verdictMap, r, t.addAffinityChains(r, to))
		return
	}
	spread := spreadChain{
		protocol: r.protocol,
		source:   to.source,
		count:    len(to.endpoints),
		offset:   offset,
		nodePort: !r.address.IsValid(),
	}
	t.chains[spread.name()] = chain{rules: spread.rules()}
	t.addGoto(verdictMap, r, spread.name())
	set := spread.endpointMap()
	key := rawPort(r.port)
	if !spread.nodePort {
		key = rawAddress(r.address) + key
	}
	for i, e := range to.endpoints {
		t.elements = append(t.elements, element{Set: set, Key: key + rawEndpointIndex(offset+i), Value: rawTarget(e)})
	}
}

// spreadChain describes a chain that picks a random number and looks up the endpoint with that number. All frontends
// with the same number of endpoints share it.
type spreadChain struct {
	protocol string
	source   sourcePolicy
	count    int
	offset   int
	nodePort bool
}

// spreadPrefix is the name prefix of shared chains.
const spreadPrefix = "spread-"

func (s spreadChain) name() string {
	name := spreadPrefix + s.protocol + "-" + string(s.source) + "-" + strconv.Itoa(s.count)
	if s.nodePort {
		name += "-node"
	}
	if s.offset > 0 {
		name += "-inside"
	}
	return name
}

// endpointsSuffix is the name suffix of the endpoint maps.
const endpointsSuffix = "-endpoints"

// endpointMap returns the name of the map in which the chain looks endpoints up.
func (s spreadChain) endpointMap() string {
	if s.nodePort {
		return s.protocol + "-node" + endpointsSuffix
	}
	return s.protocol + endpointsSuffix
}

func (s spreadChain) rules() []string {
	number := fmt.Sprintf("numgen random mod %d offset %d", s.count, s.offset)
	key := s.protocol + " dport . " + number
	if !s.nodePort {
		key = "ip daddr . " + key
	}
	return append(markRules(s.source), "meta l4proto "+s.protocol+" dnat ip to "+key+" map @"+s.endpointMap())
}

// markRules returns the rules that mark a connection as translated and, for some clients, as one to masquerade.
func markRules(policy sourcePolicy) []string {
	translated := fmt.Sprintf("ct mark set ct mark | 0x%x", Mark)
	masquerade := fmt.Sprintf("ct mark set ct mark | 0x%x", Mark|masqueradeMark)
	switch policy {
	case preserveSource:
		return []string{translated}
	case preservePodSource:
		return []string{translated, "ip saddr != @" + setPods + " " + masquerade}
	}
	return []string{masquerade}
}

// addAffinityChains adds the chains for session affinity: one for the frontend and one for each endpoint. It returns
// the name of the frontend's chain. All frontends of a Service's port share the endpoint chains. An endpoint's chain is
// kept when other endpoints come and go.
func (t *tableContent) addAffinityChains(r *route, to target) string {
	rules := markRules(to.source)
	var choices []string
	for i, e := range to.endpoints {
		name := t.addAffinityEndpoint(r, e)
		rules = append(rules, "ip saddr @"+name+" goto "+name)
		choices = append(choices, fmt.Sprintf("%d : goto %s", i, name))
	}
	rules = append(rules, fmt.Sprintf("numgen random mod %d vmap { %s }", len(choices), strings.Join(choices, " , ")))
	name := "sticky-" + digest(r.name, r.key(), string(to.source))
	t.chains[name] = chain{rules: rules}
	return name
}

func (t *tableContent) addAffinityEndpoint(r *route, e netip.AddrPort) string {
	name := "keep-" + digest(r.name, r.protocol, e.String(), strconv.Itoa(int(r.affinity)))
	t.chains[name] = chain{affinitySeconds: r.affinity, rules: []string{
		"update @" + name + " { ip saddr }",
		"meta l4proto " + r.protocol + " dnat ip to " + e.String(),
	}}
	return name
}

func digest(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:10])
}
