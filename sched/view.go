package sched

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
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
	matchers map[*corev1.PodAffinityTerm]*matcher
	hopeless map[failureKey]Reasons // Pods that fitted nowhere in this view

	scored *demand   // the Pod that scores is valid for
	scores []float64 // by node; see score

	owners    map[types.UID][]int32 // the node of each Pod of an owner, for the owners seen so far
	owner     types.UID             // the owner that ownerPods counts for
	ownerPods []int32               // Pods of owner, by node
	ownerMost int32                 // the highest of ownerPods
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
}

// NewView returns a view of all nodes of r and the Pods bound to them.
func NewView(r state.Reader) *View { return newView(r, newMemo()) }

func newView(r state.Reader, memo *memo) *View {
	v := &View{
		reader:   r,
		current:  r,
		byName:   map[string]int32{},
		memo:     memo,
		classes:  map[string]*class{},
		matchers: map[*corev1.PodAffinityTerm]*matcher{},
		hopeless: map[failureKey]Reasons{},
		owners:   map[types.UID][]int32{},
	}
	for n := range state.List[*corev1.Node](r, "") {
		v.byName[n.Name] = int32(len(v.nodes))
		v.nodes = append(v.nodes, newNode(n))
	}
	v.ownerPods = make([]int32, len(v.nodes))
	v.scores = make([]float64, len(v.nodes))
	for p := range state.List[*corev1.Pod](r, "") {
		if i, bound := v.byName[p.Spec.NodeName]; bound && !object.PodFinished(p) {
			v.nodes[i].add(memo.needs(p))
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

// add subtracts what a Pod needs from the node's free room.
func (n *node) add(d *needs) {
	for r, amount := range d.amount {
		n.free[r] -= amount
	}
	n.used[cpu] += d.weight[cpu]
	n.used[memory] += d.weight[memory]
	for name, amount := range d.extended {
		if n.extended == nil {
			n.extended = map[corev1.ResourceName]int64{}
		}
		n.extended[name] -= amount
	}
	n.ports = append(n.ports, d.ports...)
}

// reserve places d on node i of the view.
func (v *View) reserve(i int, d *demand) {
	v.nodes[i].add(d.needs)
	if v.scored != nil {
		v.scores[i] = v.score(int32(i), v.scored)
	}
	if d.owner == "" {
		return
	}
	v.countPodsOf(d.owner)
	v.owners[d.owner] = append(v.owners[d.owner], int32(i))
	v.ownerPods[i]++
	v.ownerMost = max(v.ownerMost, v.ownerPods[i])
}

// countPodsOf makes ownerPods count the Pods of owner.
func (v *View) countPodsOf(owner types.UID) {
	if v.owner == owner {
		return
	}
	for _, i := range v.owners[v.owner] {
		v.ownerPods[i] = 0
	}
	v.owner = owner
	v.ownerMost = 0
	if owner == "" {
		return
	}
	if _, known := v.owners[owner]; !known {
		v.owners[owner] = v.nodesOf(owner)
	}
	for _, i := range v.owners[owner] {
		v.ownerPods[i]++
		v.ownerMost = max(v.ownerMost, v.ownerPods[i])
	}
}

// nodesOf returns the node of each Pod of the owner; a node that has several is listed several times.
func (v *View) nodesOf(owner types.UID) []int32 {
	var found []int32
	for p := range state.ListBy(v.reader, tables.PodsByOwner, string(owner)) {
		if i, bound := v.byName[p.Spec.NodeName]; bound && !object.PodFinished(p) {
			found = append(found, i)
		}
	}
	return found
}

func ownerOf(p *corev1.Pod) types.UID {
	if ref := metav1.GetControllerOfNoCopy(p); ref != nil {
		return ref.UID
	}
	return ""
}
