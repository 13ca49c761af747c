package sched

import (
	"fmt"
	"slices"
	"strings"
)

// Reasons tells why a Pod fits on no node: for each reason, the number of nodes that it applies to. A node that lacks
// several resources counts for each of them.
type Reasons map[string]int

// everyNode stands in place of a number of nodes if the reason lies in the Pod itself, and so applies to every node.
const everyNode = 0

const portsInUse = "node(s) didn't have free ports for the requested pod ports"

// reasons returns why each node was rejected for d.
func (v *View) reasons(d *demand) Reasons {
	if d.storage != nil && d.storage.blocked != "" {
		return Reasons{d.storage.blocked: everyNode}
	}
	found := Reasons{}
	if d.named == "" {
		for i := range v.nodes {
			v.addReasons(int32(i), d, found)
		}
		return found
	}
	others := len(v.nodes)
	if i, ok := v.byName[d.named]; ok {
		v.addReasons(i, d, found)
		others--
	}
	if others > 0 {
		found[unmatched] += others
	}
	return found
}

// addReasons adds to found why node i was rejected for d.
func (v *View) addReasons(i int32, d *demand, found Reasons) {
	if why := v.excludes(i, d); why != "" {
		found[why]++
		return
	}
	v.nodes[i].lacks(d, found)
}

// lacks adds to found why the node has no room for d.
func (n *node) lacks(d *demand, found Reasons) {
	if n.portsTaken(d.ports) {
		found[portsInUse]++
		return
	}
	if n.free[pods] < 1 {
		found["Too many pods"]++
	}
	for r, name := range []string{cpu: "cpu", memory: "memory", disk: "ephemeral-storage"} {
		if n.isShort(d, r) {
			found["Insufficient "+name]++
		}
	}
	for name, amount := range d.extended {
		if amount > n.extended[name] {
			found["Insufficient "+string(name)]++
		}
	}
}

// message returns the reasons as kube-scheduler words them; nodes is the number of all nodes.
func (r Reasons) message(nodes int) string {
	if nodes == 0 {
		return "no nodes available to schedule pods"
	}
	parts := make([]string, 0, len(r))
	for why, count := range r {
		if count == everyNode {
			parts = append(parts, why)
			continue
		}
		parts = append(parts, fmt.Sprintf("%d %s", count, why))
	}
	slices.Sort(parts)
	return fmt.Sprintf("0/%d nodes are available: %s.", nodes, strings.Join(parts, ", "))
}
