package sched

import (
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// The common resources are indexes into arrays, which are faster than maps. Amounts have these units:
const (
	cpu    = iota // millicores
	memory        // bytes
	disk          // bytes of ephemeral storage
	pods
	numResources
)

// clusterView holds the nodes and their free resources, which filters and scores read. It shows one state of the store,
// plus the Pods placed since. It is not safe for concurrent use.
type clusterView struct {
	reader   state.Reader
	current  state.Reader // the binding transaction, if any; used for objects that binding changes, such as volumes
	cache    *requirementsCache
	forecast *forecastTracker // nil if no forecast applies
	nodes    []nodeInfo       // sorted by name
	byName   map[string]int32
	classes  map[string]*equivalenceClass
	failures map[failureKey]failureReasons // Pods that were unschedulable in this view

	scored *incomingPod // the Pod for which scores is valid
	scores []float64    // the score of each node; see scoreNode

	feasible []nodeScore // reused by bestNodeWithInterPodRules

	topologyCounts
	spreadTopologies map[spreadKey]*topology
	services         map[string]*selectorIndex[*corev1.Service] // by namespace
	zones            *topology                                  // nodes without a zone label share one extra zone
	owners           map[types.UID][]int32                      // the node of each Pod, by owner; filled lazily
	siblings         siblingCounts

	minPriority       int32                        // the lowest priority of any Pod on a node
	nominatedPods     []*podInfo                   // Pods for which room is reserved
	reservations      []*reservation               // room for the Pods of transfers
	failedPreemptions map[preemptionKey]preemption // Pods that preemption could not help in this view
	bypassing         map[types.UID]bool           // see bypassesScheduler; by owner, or by Pod if it has none
}

// nodeInfo is one node with its Pods and its free resources.
type nodeInfo struct {
	object           *corev1.Node
	ready            bool
	free             [numResources]int64
	extended         map[corev1.ResourceName]int64 // free amounts of all other resources
	nonZeroRequested [2]float64                    // the sum of its Pods' nonZeroRequests
	inverseCapacity  [2]float64                    // 1/allocatable; 0 if nothing is allocatable
	ports            []hostPort
	pods             []*podInfo
}

// newUncachedView returns a view of all nodes of r and the Pods bound to them.
func newUncachedView(r state.Reader) *clusterView { return newView(r, newRequirementsCache()) }

func newView(r state.Reader, cache *requirementsCache, added ...*corev1.Node) *clusterView {
	v := &clusterView{
		reader:            r,
		current:           r,
		byName:            map[string]int32{},
		cache:             cache,
		classes:           map[string]*equivalenceClass{},
		failures:          map[failureKey]failureReasons{},
		topologyCounts:    newTopologyCounts(),
		spreadTopologies:  map[spreadKey]*topology{},
		services:          map[string]*selectorIndex[*corev1.Service]{},
		owners:            map[types.UID][]int32{},
		minPriority:       math.MaxInt32,
		failedPreemptions: map[preemptionKey]preemption{},
		bypassing:         map[types.UID]bool{},
	}
	for n := range state.List[*corev1.Node](r, "") {
		v.byName[n.Name] = int32(len(v.nodes))
		v.nodes = append(v.nodes, newNodeInfo(n))
	}
	for _, n := range added {
		v.addNode(n)
	}
	v.zones = v.newTopology(func(n *corev1.Node) (string, bool) { return n.Labels[corev1.LabelTopologyZone], true })
	v.siblings = siblingCounts{onNode: make([]int32, len(v.nodes)), inZone: make([]int32, v.zones.numDomains)}
	v.scores = make([]float64, len(v.nodes))
	v.addReservations()
	for p := range state.List[*corev1.Pod](r, "") {
		if i, bound := v.byName[p.Spec.NodeName]; bound && !object.PodFinished(p) {
			v.addBoundPod(newPodInfo(p, cache.get(p), i))
		} else if i, nominated := v.byName[p.Status.NominatedNodeName]; nominated && needsNode(p) {
			v.addNominatedPod(p, i)
		}
	}
	return v
}

func newNodeInfo(n *corev1.Node) nodeInfo {
	out := nodeInfo{object: n, ready: object.NodeReady(n)}
	for name, q := range n.Status.Allocatable {
		switch name {
		case corev1.ResourceCPU:
			out.free[cpu] = q.MilliValue()
		case corev1.ResourceMemory:
			out.free[memory] = q.Value()
		case corev1.ResourceEphemeralStorage:
			out.free[disk] = q.Value()
		case corev1.ResourcePods:
			out.free[pods] = q.Value()
		default:
			if out.extended == nil {
				out.extended = map[corev1.ResourceName]int64{}
			}
			out.extended[name] = q.Value()
		}
	}
	for _, r := range []int{cpu, memory} {
		if out.free[r] > 0 {
			out.inverseCapacity[r] = 1 / float64(out.free[r])
		}
	}
	return out
}

// add subtracts what a Pod needs from the node's free resources if sign is 1, and gives it back if sign is -1.
func (n *nodeInfo) add(req *podRequirements, sign int64) {
	for r, amount := range req.requests {
		n.free[r] -= sign * amount
	}
	n.nonZeroRequested[cpu] += float64(sign) * req.nonZeroRequests[cpu]
	n.nonZeroRequested[memory] += float64(sign) * req.nonZeroRequests[memory]
	for name, amount := range req.extended {
		if n.extended == nil {
			n.extended = map[corev1.ResourceName]int64{}
		}
		n.extended[name] -= sign * amount
	}
	if sign > 0 {
		n.ports = append(n.ports, req.ports...)
		return
	}
	for _, port := range req.ports {
		i := slices.Index(n.ports, port)
		n.ports = slices.Delete(n.ports, i, i+1)
	}
}

// reserve places the incoming Pod on node i of the view.
func (v *clusterView) reserve(i int, in *incomingPod) {
	v.deleteNominatedPod(in.pod)
	v.addBoundPod(newPodInfo(in.pod, in.podRequirements, int32(i)))
	v.rescore(int32(i))
	if in.owner != "" {
		v.addSibling(in.owner, int32(i))
	}
}

// rescore updates the score of a node whose free resources have changed.
func (v *clusterView) rescore(i int32) {
	if v.scored != nil {
		v.scores[i] = v.scoreNode(i, v.scored)
	}
}

// clearFailures must be called when a Pod may fit, or preemption may help, where it did not before.
func (v *clusterView) clearFailures() {
	clear(v.failures)
	clear(v.failedPreemptions)
}
