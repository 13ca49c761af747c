package sched

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// Scores count a container without requests as if it requested this much, so that such Pods spread, too. The numbers
// are kube-scheduler's.
const (
	defaultMilliCPURequest = 100       // millicores
	defaultMemoryRequest   = 200 << 20 // bytes
)

// binPackingScheduler is the schedulerName of Pods that fill up nodes instead of spreading over them.
const binPackingScheduler = "bin-packing"

// podRequirements is what a Pod requires of its node and of other Pods. It depends only on the Pod's spec and labels.
type podRequirements struct {
	requests        [numResources]int64
	nonZeroRequests [2]float64 // cpu and memory as scores count them
	extended        map[corev1.ResourceName]int64
	ports           []hostPort
	affinity        *podAffinity // nil if the Pod has no inter-Pod affinity
}

// incomingPod is the Pod that is being scheduled, with the state that filters and scores need.
type incomingPod struct {
	*podRequirements
	pod           *corev1.Pod
	class         *equivalenceClass
	requiredNode  string         // the only node that the Pod may use; "" if it may use any node of its class
	interPod      *interPodRules // nil if no affinity term or spread constraint affects the Pod
	binPacking    bool           // the Pod prefers the most allocated nodes
	defaultSpread bool           // the default spread constraints apply
	owner         types.UID      // UID of the Pod's controller; "" if it has none
	volumes       *podVolumes    // nil if the Pod uses no claims
}

type hostPort struct {
	protocol corev1.Protocol
	ip       string // "" means all addresses
	port     int32
}

// onlyCommonResources reports whether the Pod needs neither host ports nor extended resources.
func (req *podRequirements) onlyCommonResources() bool {
	return len(req.ports) == 0 && len(req.extended) == 0
}

// scoresLike reports whether every node has the same score for both Pods, apart from spreading.
func (in *incomingPod) scoresLike(o *incomingPod) bool {
	return in.class == o.class && in.requests == o.requests && in.nonZeroRequests == o.nonZeroRequests &&
		in.binPacking == o.binPacking && slices.Equal(in.ports, o.ports) &&
		(in.onlyCommonResources() && o.onlyCommonResources() || maps.Equal(in.extended, o.extended))
}

// cacheable reports whether all Pods with this Pod's failureKey fit on the same nodes.
func (in *incomingPod) cacheable() bool {
	return in.onlyCommonResources() && in.requiredNode == "" && !in.interPod.hasFilters()
}

// failureKey is the same for all cacheable Pods that fit on the same nodes.
type failureKey struct {
	class    *equivalenceClass
	requests [numResources]int64
}

func (in *incomingPod) failureKey() failureKey {
	if !in.cacheable() {
		return failureKey{}
	}
	return failureKey{in.class, in.requests}
}

// requirementsCache caches the requirements of Pods from one view to the next. Computing them is the most expensive
// part of a view.
type requirementsCache struct {
	previous map[requirementsKey]*podRequirements // used before the last call of rotate
	current  map[requirementsKey]*podRequirements // used since the last call of rotate
}

type requirementsKey struct {
	uid        types.UID
	generation int64
}

func newRequirementsCache() *requirementsCache {
	return &requirementsCache{
		previous: map[requirementsKey]*podRequirements{},
		current:  map[requirementsKey]*podRequirements{},
	}
}

// rotate evicts the entries that were not used since the last call.
func (c *requirementsCache) rotate() {
	c.previous = c.current
	c.current = make(map[requirementsKey]*podRequirements, len(c.previous))
}

func (c *requirementsCache) get(p *corev1.Pod) *podRequirements {
	if p.UID == "" { // not stored yet
		return requirementsOf(p)
	}
	key := requirementsKey{p.UID, p.Generation}
	if req, ok := c.current[key]; ok {
		return req
	}
	req, ok := c.previous[key]
	if !ok || req.affinity != nil && !maps.Equal(req.affinity.labels, p.Labels) {
		req = requirementsOf(p)
	}
	c.current[key] = req
	return req
}

// preFilter prepares the view for placing p. The result is valid until the next call.
func (v *clusterView) preFilter(p *corev1.Pod) *incomingPod {
	v.applyNominations(p)
	v.applyReservations(p)
	in := v.newIncomingPod(p)
	in.volumes = volumesOf(v.current, p)
	if in.volumes != nil {
		in.class = v.restrict(in.class, in.volumes.filter)
	}
	in.interPod = v.counts.interPodRulesOf(in)
	return in
}

// newIncomingPod returns p without the restrictions that its volumes and other Pods impose.
func (v *clusterView) newIncomingPod(p *corev1.Pod) *incomingPod {
	nodeName, rest := splitRequiredNode(p)
	in := &incomingPod{
		podRequirements: v.cache.get(p),
		pod:             p,
		class:           v.classOf(rest),
		requiredNode:    cmp.Or(nodeName, projectNode(v.current, p)),
		binPacking:      p.Spec.SchedulerName == binPackingScheduler,
		owner:           ownerOf(p),
	}
	in.defaultSpread = !in.binPacking && len(p.Spec.TopologySpreadConstraints) == 0
	return in
}

func requirementsOf(p *corev1.Pod) *podRequirements {
	req := &podRequirements{ports: hostPorts(p), affinity: podAffinityOf(p)}
	req.requests[pods] = 1
	for name, q := range resourcehelper.PodRequests(p, resourcehelper.PodResourcesOptions{}) {
		switch name {
		case corev1.ResourceCPU:
			req.requests[cpu] = q.MilliValue()
		case corev1.ResourceMemory:
			req.requests[memory] = q.Value()
		case corev1.ResourceEphemeralStorage:
			req.requests[disk] = q.Value()
		default:
			if q.IsZero() { // It fits even where the resource is overcommitted.
				continue
			}
			if req.extended == nil {
				req.extended = map[corev1.ResourceName]int64{}
			}
			req.extended[name] = q.Value()
		}
	}
	req.nonZeroRequests = nonZeroRequestsOf(p, req.requests)
	return req
}

// nonZeroRequestsOf returns the cpu and memory that the Pod counts for in scores.
func nonZeroRequestsOf(p *corev1.Pod, requested [numResources]int64) [2]float64 {
	amounts := [2]float64{float64(requested[cpu]), float64(requested[memory])}
	for _, c := range p.Spec.Containers {
		if _, ok := c.Resources.Requests[corev1.ResourceCPU]; !ok {
			amounts[cpu] += defaultMilliCPURequest
		}
		if _, ok := c.Resources.Requests[corev1.ResourceMemory]; !ok {
			amounts[memory] += defaultMemoryRequest
		}
	}
	return amounts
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
		if c := &p.Spec.InitContainers[i]; podstatus.IsSidecar(c) {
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

// conflictsWith reports whether the two ports cannot be on one node.
func (p hostPort) conflictsWith(o hostPort) bool {
	return p.port == o.port && p.protocol == o.protocol && (p.ip == "" || o.ip == "" || p.ip == o.ip)
}

// hasPortConflict reports whether any of the ports is taken on the node.
func (n *nodeInfo) hasPortConflict(wanted []hostPort) bool {
	return slices.ContainsFunc(wanted, func(p hostPort) bool { return slices.ContainsFunc(n.ports, p.conflictsWith) })
}
