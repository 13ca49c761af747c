package tables

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
	"github.com/mainstay-cluster/mainstay/state"
)

// PoolSettingsRecord of a Node holds the poolSettings that were last applied to it.
var PoolSettingsRecord = &record.Annotation[poolSettings]{Key: "mainstay.dev/pool-settings"}

// poolSettings is what a node gets from its pool and from the phase of its machine.
type poolSettings struct {
	Labels   map[string]string `json:"labels,omitempty"`
	Taints   []corev1.Taint    `json:"taints,omitempty"`
	Cordoned bool              `json:"cordoned,omitempty"`
}

// WithPoolSettings returns a node with the labels and taints of its pool. The node is cordoned until its machine is
// Running, so that DaemonSets get their room first, and drained when the machine leaves. A node that belongs to no
// pool is returned as it is. The name alone decides the pool, so this also works during a rebuild.
func WithPoolSettings(r state.Reader, node *corev1.Node) *corev1.Node {
	pool := poolOfNode(r, node.Name)
	if pool == nil {
		return node
	}
	want := poolSettings{Labels: map[string]string{object.PoolLabel: pool.Name}, Taints: slices.Clone(pool.Taints)}
	maps.Copy(want.Labels, pool.Labels)
	delete(want.Labels, corev1.LabelArchStable) // the agent knows better
	if m, ok := state.Get[*object.Machine](r, state.Key{Name: node.Name}); ok {
		want.Cordoned = m.IsUpcoming() || m.IsLeaving()
		if m.IsLeaving() {
			drain := corev1.Taint{Key: object.ScaleDownTaint, Effect: corev1.TaintEffectNoExecute}
			want.Taints = append(want.Taints, drain)
		}
	}
	return want.applyTo(node.DeepCopy())
}

// poolOfNode returns the declared or removed pool that a node's name refers to, or nil.
func poolOfNode(r state.Reader, node string) *object.NodePoolSpec {
	name, _, ok := object.ParseMachineName(node)
	if !ok {
		return nil
	}
	if cluster := Cluster(r); cluster != nil && cluster.NodePool(name) != nil {
		return cluster.NodePool(name)
	}
	if removed, ok := state.Get[*object.NodePool](r, state.Key{Name: name}); ok {
		return &removed.Spec
	}
	return nil
}

// applyTo changes a node by a three-way merge. It leaves alone what a Node manifest has set.
func (want poolSettings) applyTo(node *corev1.Node) *corev1.Node {
	last := PoolSettingsRecord.OrZero(node)
	labels := maps.Clone(want.Labels)
	for key, value := range node.Labels {
		if applied, ok := last.Labels[key]; !ok || applied != value {
			labels[key] = value
		}
	}
	node.Labels = labels
	node.Spec.Taints = slices.DeleteFunc(node.Spec.Taints, func(t corev1.Taint) bool {
		t.TimeAdded = nil
		return slices.Contains(last.Taints, t) && !slices.Contains(want.Taints, t)
	})
	for _, taint := range want.Taints {
		if !slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.MatchTaint(&taint) }) {
			node.Spec.Taints = append(node.Spec.Taints, taint)
		}
	}
	if want.Cordoned != last.Cordoned {
		node.Spec.Unschedulable = want.Cordoned
	}
	PoolSettingsRecord.Set(node, want)
	return node
}
