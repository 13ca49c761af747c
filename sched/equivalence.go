package sched

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	schedulinghelper "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/agentfeature"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// equivalenceClass holds what all Pods with the same selector, affinity and tolerations share: the nodes they may use
// and how much they prefer each. Placing Pods does not change it, so each view computes it once.
type equivalenceClass struct {
	allowed  []int32   // indexes of the nodes that the Pods may use, sorted by node name
	scores   []float64 // score for taints and node affinity, by node index
	excluded []string  // by node index: why the Pods may not use the node; "" if they may
}

// Reasons for excluding a node, as kube-scheduler words them. reasonNotReady is our own: kube-scheduler sees a taint on
// such a node.
const (
	reasonNotReady      = "node(s) were not ready"
	reasonUnschedulable = string(wording.NodeCordoned)
	reasonTaint         = string(wording.NodeTainted)
	reasonNodeAffinity  = string(wording.NodeAffinity)
	reasonOldAgent      = string(wording.OldAgent)
)

// classOf returns the Pod's class, computing it for the first Pod of that class.
func (v *clusterView) classOf(p *corev1.Pod) *equivalenceClass {
	key := classKey(p)
	c, ok := v.classes[key]
	if !ok {
		c = v.newClass(p)
		v.classes[key] = c
	}
	return c
}

// classKey returns the same key for all Pods with the same selector, affinity and tolerations. Slices cannot be map
// keys, so it encodes them.
func classKey(p *corev1.Pod) string {
	affinity := nodeAffinity(p)
	prefix := strings.Join(requiredFeatures(p), ",") + ";"
	if podcontrol.UsesHost(p) { // see penaltyOf
		prefix += "host;"
	}
	if len(p.Spec.NodeSelector) == 0 && affinity == nil && len(p.Spec.Tolerations) == 0 {
		return prefix
	}
	spec := corev1.PodSpec{NodeSelector: p.Spec.NodeSelector, Tolerations: p.Spec.Tolerations}
	if affinity != nil {
		spec.Affinity = &corev1.Affinity{NodeAffinity: affinity}
	}
	encoded, err := spec.Marshal()
	if err != nil {
		panic("sched: a stored Pod cannot be encoded: " + err.Error())
	}
	return prefix + string(encoded)
}

// requiredFeatures returns the features that a Pod needs of its node's agent.
func requiredFeatures(p *corev1.Pod) []string {
	features := agentfeature.Required(p.Annotations)
	isBuilt := func(c corev1.Container) bool { return object.IsBuiltImage(c.Image) }
	if slices.ContainsFunc(p.Spec.Containers, isBuilt) || slices.ContainsFunc(p.Spec.InitContainers, isBuilt) {
		features = append(features, object.FeatureBuilds)
	}
	return features
}

func nodeAffinity(p *corev1.Pod) *corev1.NodeAffinity {
	if p.Spec.Affinity == nil {
		return nil
	}
	return p.Spec.Affinity.NodeAffinity
}

func (s *nodeSet) newClass(p *corev1.Pod) *equivalenceClass {
	c := &equivalenceClass{
		scores:   make([]float64, len(s.nodes)),
		excluded: make([]string, len(s.nodes)),
	}
	required := nodeaffinity.GetRequiredNodeAffinity(p)
	preferred := preferredTerms(p)
	var affinities, taints []float64 // by position in c.allowed
	for i := range s.nodes {
		n := &s.nodes[i]
		c.excluded[i] = n.filterTaintsAndAffinity(p, required)
		if c.excluded[i] != "" {
			continue
		}
		c.allowed = append(c.allowed, int32(i))
		c.scores[i] -= penaltyOf(p, n.object)
		affinity := 0.0
		if preferred != nil {
			affinity = float64(preferred.Score(n.object))
		}
		affinities = append(affinities, affinity)
		taints = append(taints, n.countPreferNoSchedule(p))
	}
	c.normalizeScores(affinities, taints)
	return c
}

// penaltyOf returns more than 0 for a node that a Pod should use only if no other has room.
func penaltyOf(p *corev1.Pod, node *corev1.Node) float64 {
	if _, evicted := podcontrol.DrainTime(p, node); evicted { // once its tolerationSeconds have passed
		return drainPenalty
	}
	repels := func(taint corev1.Taint) bool { return nodestate.IsPressureTaint(taint) && !tolerates(p, &taint) }
	if slices.ContainsFunc(node.Spec.Taints, repels) && !podcontrol.UsesHost(p) { // its clients or files would stay
		return pressurePenalty
	}
	return 0
}

func isLastResort(p *corev1.Pod, node *corev1.Node) bool { return penaltyOf(p, node) > 0 }

// normalizeScores adds to the scores of the allowed nodes. As in kube-scheduler, the highest affinity and the largest
// number of taints set the scale.
func (c *equivalenceClass) normalizeScores(affinities, taints []float64) {
	maxAffinity := maxOrZero(affinities)
	maxTaints := maxOrZero(taints)
	for pos, i := range c.allowed {
		c.scores[i] += weightTaints * 100
		if maxTaints > 0 {
			c.scores[i] -= weightTaints * 100 * taints[pos] / maxTaints
		}
		if maxAffinity > 0 {
			c.scores[i] += weightNodeAffinity * 100 * affinities[pos] / maxAffinity
		}
	}
}

// preferredTerms returns nil if the Pod prefers no node. Invalid terms never get here, because validation rejects the
// commit.
func preferredTerms(p *corev1.Pod) *nodeaffinity.PreferredSchedulingTerms {
	affinity := nodeAffinity(p)
	if affinity == nil || len(affinity.PreferredDuringSchedulingIgnoredDuringExecution) == 0 {
		return nil
	}
	terms, err := nodeaffinity.NewPreferredSchedulingTerms(affinity.PreferredDuringSchedulingIgnoredDuringExecution)
	if err != nil {
		return nil
	}
	return terms
}

// maxOrZero returns the largest of the values, at least 0.
func maxOrZero(values []float64) float64 {
	highest := 0.0
	for _, v := range values {
		highest = max(highest, v)
	}
	return highest
}

// filterTaintsAndAffinity returns why the Pod may not use the node, or "" if it may.
func (n *nodeInfo) filterTaintsAndAffinity(p *corev1.Pod, required nodeaffinity.RequiredNodeAffinity) string {
	if reason := n.filterTaints(p); reason != "" {
		return reason
	}
	if !matchesNode(required, n.object) {
		return reasonNodeAffinity
	}
	for _, feature := range requiredFeatures(p) {
		if !object.HasFeature(n.object, feature) {
			return reasonOldAgent
		}
	}
	return ""
}

func matchesNode(required nodeaffinity.RequiredNodeAffinity, n *corev1.Node) bool {
	match, err := required.Match(n)
	return err == nil && match
}

// filterTaints returns why the node's state or taints exclude the Pod, or "" if they do not.
func (n *nodeInfo) filterTaints(p *corev1.Pod) string {
	cordon := corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	switch {
	case !n.ready:
		return reasonNotReady
	case n.object.Spec.Unschedulable && !tolerates(p, &cordon):
		return reasonUnschedulable
	}
	for i := range n.object.Spec.Taints {
		taint := &n.object.Spec.Taints[i]
		isSoft := taint.Effect == corev1.TaintEffectPreferNoSchedule || nodestate.IsPressureTaint(*taint)
		if !isSoft && !tolerates(p, taint) {
			return reasonTaint
		}
	}
	return ""
}

// countPreferNoSchedule counts the PreferNoSchedule taints that the Pod does not tolerate.
func (n *nodeInfo) countPreferNoSchedule(p *corev1.Pod) float64 {
	count := 0.0
	for i := range n.object.Spec.Taints {
		taint := &n.object.Spec.Taints[i]
		if taint.Effect == corev1.TaintEffectPreferNoSchedule && !tolerates(p, taint) {
			count++
		}
	}
	return count
}

func tolerates(p *corev1.Pod, taint *corev1.Taint) bool {
	return schedulinghelper.TolerationsTolerateTaint(klog.Background(), p.Spec.Tolerations, taint, false)
}
