package sched

import (
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// The common resources are indexes into arrays, which are faster than maps. Amounts have these units:
const (
	cpu    = iota // thousandths of a core
	memory        // bytes
	disk          // bytes of ephemeral storage
	pods
	resources
)

// View is what Place decides on: the nodes and their free room. It shows one state of the store, plus the Pods placed
// since. It is not safe for concurrent use.
type View struct {
	reader   state.Reader
	current  state.Reader // for what binding changes, such as volumes: the transaction that binds, if there is one
	memo     *memo
	route    *route // nil if no forecast applies
	nodes    []node // in the order of their names
	byName   map[string]int32
	classes  map[string]*class
	hopeless map[failureKey]Reasons // Pods that fitted nowhere in this view

	scored *demand   // the Pod that scores is valid for
	scores []float64 // by node; see score

	ratings []rating // reused by bestAmongPeers

	census
	spreads  map[spreadKey]*topology
	services map[string]*filterIndex[*corev1.Service] // by namespace
	zones    *topology                                // nodes without a zone form one of their own
	owners   map[types.UID][]int32                    // the node of each Pod of an owner, for the owners seen so far
	siblings siblings

	lowest    int32                    // the lowest priority of any Pod on a node
	nominees  []*resident              // Pods for which room is reserved
	futile    map[futileKey]preemption // Pods that preemption could not help in this view
	bypassing map[types.UID]bool       // see bypassesScheduler; by owner, or by Pod if it has none
}

// node is one node and its free room.
type node struct {
	object      *corev1.Node
	ready       bool
	free        [resources]int64
	extended    map[corev1.ResourceName]int64 // free amounts of all other resources
	used        [2]float64                    // cpu and memory as scores count them; see needs.weight
	perCapacity [2]float64                    // 1/allocatable; 0 if nothing is allocatable
	ports       []hostPort
	residents   []*resident
}

// NewView returns a view of all nodes of r and the Pods bound to them.
func NewView(r state.Reader) *View { return newView(r, newMemo()) }

func newView(r state.Reader, memo *memo) *View {
	v := &View{
		reader:    r,
		current:   r,
		byName:    map[string]int32{},
		memo:      memo,
		classes:   map[string]*class{},
		hopeless:  map[failureKey]Reasons{},
		census:    newCensus(),
		spreads:   map[spreadKey]*topology{},
		services:  map[string]*filterIndex[*corev1.Service]{},
		owners:    map[types.UID][]int32{},
		lowest:    math.MaxInt32,
		futile:    map[futileKey]preemption{},
		bypassing: map[types.UID]bool{},
	}
	for n := range state.List[*corev1.Node](r, "") {
		v.byName[n.Name] = int32(len(v.nodes))
		v.nodes = append(v.nodes, newNode(n))
	}
	v.zones = v.newTopology(func(n *corev1.Node) (string, bool) { return n.Labels[corev1.LabelTopologyZone], true })
	v.siblings = siblings{onNode: make([]int32, len(v.nodes)), inZone: make([]int32, v.zones.size)}
	v.scores = make([]float64, len(v.nodes))
	for p := range state.List[*corev1.Pod](r, "") {
		if i, bound := v.byName[p.Spec.NodeName]; bound && !object.PodFinished(p) {
			v.settle(newResident(p, memo.needs(p), i))
		} else if i, nominated := v.byName[p.Status.NominatedNodeName]; nominated && needsNode(p) {
			v.addNominee(p, i)
		}
	}
	return v
}

func newNode(n *corev1.Node) node {
	out := node{object: n, ready: object.NodeReady(n)}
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
			out.perCapacity[r] = 1 / float64(out.free[r])
		}
	}
	return out
}

// add subtracts what a Pod needs from the node's free room if sign is 1, and gives it back if sign is -1.
func (n *node) add(d *needs, sign int64) {
	for r, amount := range d.amount {
		n.free[r] -= sign * amount
	}
	n.used[cpu] += float64(sign) * d.weight[cpu]
	n.used[memory] += float64(sign) * d.weight[memory]
	for name, amount := range d.extended {
		if n.extended == nil {
			n.extended = map[corev1.ResourceName]int64{}
		}
		n.extended[name] -= sign * amount
	}
	if sign > 0 {
		n.ports = append(n.ports, d.ports...)
		return
	}
	for _, port := range d.ports {
		at := slices.Index(n.ports, port)
		n.ports = slices.Delete(n.ports, at, at+1)
	}
}

// reserve places d on node i of the view.
func (v *View) reserve(i int, d *demand) {
	v.dropNominee(d.pod)
	v.settle(newResident(d.pod, d.needs, int32(i)))
	v.rescore(int32(i))
	if d.owner != "" {
		v.addSibling(d.owner, int32(i))
	}
}

// rescore updates the score of a node whose free room has changed.
func (v *View) rescore(i int32) {
	if v.scored != nil {
		v.scores[i] = v.score(i, v.scored)
	}
}

// forgetFailures must be called when a Pod may fit, or preemption may help, where it did not before.
func (v *View) forgetFailures() {
	clear(v.hopeless)
	clear(v.futile)
}
