package sched

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/object"
)

// Scores count a container without requests as if it requested this much, so that such Pods spread, too. The numbers
// are kube-scheduler's.
const (
	assumedCPU    = 100       // thousandths of a core
	assumedMemory = 200 << 20 // bytes
)

// packingScheduler is the schedulerName of Pods that fill up nodes instead of spreading over them.
const packingScheduler = "bin-packing"

// needs is what a Pod takes from its node and asks of its neighbours. It depends only on the Pod's spec and labels.
type needs struct {
	amount   [resources]int64
	weight   [2]float64 // cpu and memory as scores count them
	extended map[corev1.ResourceName]int64
	ports    []hostPort
	affinity *podAffinity // nil if it has none
}

// demand is all that matters about a Pod when it is placed.
type demand struct {
	*needs
	pod     *corev1.Pod
	class   *class
	named   string    // the only node of the class that it may use; "" if it may use any
	peers   *peers    // nil if it has no rules about other Pods, and they have none about it
	packs   bool      // it prefers full nodes
	spreads bool      // the default spread constraints apply
	owner   types.UID // of its controller; "" if it has none
	storage *storage  // nil if it uses no claims
}

type hostPort struct {
	protocol corev1.Protocol
	ip       string // "" means all addresses
	port     int32
}

// simple reports whether the Pod needs neither host ports nor extended resources.
func (n *needs) simple() bool { return len(n.ports) == 0 && len(n.extended) == 0 }

// scoresLike reports whether every node has the same score for both Pods, apart from spreading.
func (d *demand) scoresLike(o *demand) bool {
	return d.class == o.class && d.amount == o.amount && d.weight == o.weight && d.packs == o.packs &&
		slices.Equal(d.ports, o.ports) && (d.simple() && o.simple() || maps.Equal(d.extended, o.extended))
}

// repeatable reports whether all Pods with d's failureKey fit on the same nodes.
func (d *demand) repeatable() bool { return d.simple() && d.named == "" && !d.peers.filters() }

// failureKey is the same for all repeatable Pods that fit on the same nodes.
type failureKey struct {
	class  *class
	amount [resources]int64
}

func (d *demand) failureKey() failureKey {
	if !d.repeatable() {
		return failureKey{}
	}
	return failureKey{d.class, d.amount}
}

// memo caches the needs of Pods from one view to the next. Computing them is the most expensive part of a view.
type memo struct {
	previous map[memoKey]*needs // used before the last call of rotate
	current  map[memoKey]*needs // used since
}

type memoKey struct {
	uid        types.UID
	generation int64
}

func newMemo() *memo {
	return &memo{previous: map[memoKey]*needs{}, current: map[memoKey]*needs{}}
}

// rotate forgets the Pods that were not used since the last call.
func (m *memo) rotate() {
	m.previous = m.current
	m.current = make(map[memoKey]*needs, len(m.previous))
}

func (m *memo) needs(p *corev1.Pod) *needs {
	if p.UID == "" { // not stored yet
		return needsOf(p)
	}
	key := memoKey{p.UID, p.Generation}
	if n, ok := m.current[key]; ok {
		return n
	}
	n, ok := m.previous[key]
	if !ok || n.affinity != nil && !maps.Equal(n.affinity.labels, p.Labels) {
		n = needsOf(p)
	}
	m.current[key] = n
	return n
}

// demand prepares the view for placing p. The result is valid until the next call.
func (v *View) demand(p *corev1.Pod) *demand {
	v.holdAgainst(p)
	named, rest := namedNode(p)
	d := &demand{
		needs: v.memo.needs(p),
		pod:   p,
		class: v.classOf(rest),
		named: named,
		packs: p.Spec.SchedulerName == packingScheduler,
		owner: ownerOf(p),
	}
	d.spreads = !d.packs && len(p.Spec.TopologySpreadConstraints) == 0
	if d.storage = v.storageOf(p); d.storage != nil {
		d.class = v.within(d.class, d.storage)
	}
	d.peers = v.peersOf(d)
	return d
}

func needsOf(p *corev1.Pod) *needs {
	n := &needs{ports: hostPorts(p), affinity: podAffinityOf(p)}
	n.amount[pods] = 1
	for name, q := range resourcehelper.PodRequests(p, resourcehelper.PodResourcesOptions{}) {
		switch name {
		case corev1.ResourceCPU:
			n.amount[cpu] = q.MilliValue()
		case corev1.ResourceMemory:
			n.amount[memory] = q.Value()
		case corev1.ResourceEphemeralStorage:
			n.amount[disk] = q.Value()
		default:
			if q.IsZero() { // It fits even where the resource is overcommitted.
				continue
			}
			if n.extended == nil {
				n.extended = map[corev1.ResourceName]int64{}
			}
			n.extended[name] = q.Value()
		}
	}
	n.weight = weightOf(p, n.amount)
	return n
}

// weightOf returns the cpu and memory that the Pod counts for in scores.
func weightOf(p *corev1.Pod, requested [resources]int64) [2]float64 {
	weight := [2]float64{float64(requested[cpu]), float64(requested[memory])}
	for _, c := range p.Spec.Containers {
		if _, ok := c.Resources.Requests[corev1.ResourceCPU]; !ok {
			weight[cpu] += assumedCPU
		}
		if _, ok := c.Resources.Requests[corev1.ResourceMemory]; !ok {
			weight[memory] += assumedMemory
		}
	}
	return weight
}

func hostPorts(p *corev1.Pod) []hostPort {
	var found []hostPort
	add := func(c *corev1.Container) {
		for _, port := range c.Ports {
			if number := hostPortNumber(p, port); number != 0 {
				found = append(found, hostPort{
					protocol: cmp.Or(port.Protocol, corev1.ProtocolTCP),
					ip:       specificIP(port.HostIP),
					port:     number,
				})
			}
		}
	}
	for i := range p.Spec.InitContainers {
		if c := &p.Spec.InitContainers[i]; object.Sidecar(c) {
			add(c)
		}
	}
	for i := range p.Spec.Containers {
		add(&p.Spec.Containers[i])
	}
	return found
}

// hostPortNumber returns the port that a container takes on its node, or 0 if it takes none.
func hostPortNumber(p *corev1.Pod, port corev1.ContainerPort) int32 {
	if port.HostPort == 0 && p.Spec.HostNetwork {
		return port.ContainerPort
	}
	return port.HostPort
}

// specificIP returns "" for an address that stands for all addresses.
func specificIP(ip string) string {
	if ip == "0.0.0.0" || ip == "::" {
		return ""
	}
	return ip
}

// collides reports whether the two ports cannot be on one node.
func (p hostPort) collides(o hostPort) bool {
	return p.port == o.port && p.protocol == o.protocol && (p.ip == "" || o.ip == "" || p.ip == o.ip)
}

// portsTaken reports whether any of the ports is taken on the node.
func (n *node) portsTaken(wanted []hostPort) bool {
	return slices.ContainsFunc(wanted, func(p hostPort) bool { return slices.ContainsFunc(n.ports, p.collides) })
}
