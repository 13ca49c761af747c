package sched

import (
	corev1 "k8s.io/api/core/v1"
	schedulinghelper "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

// class holds what all Pods with the same selector, affinity and tolerations share: the nodes they may use and how
// much they prefer each. Placing Pods does not change it, so each view computes it once.
type class struct {
	allowed  []int32   // indexes of the nodes that the Pods may use, in the order of their names
	scores   []float64 // by node
	excluded []string  // by node: why the Pods may not use it; "" if they may
}

// Reasons for excluding a node, as kube-scheduler words them. notReady is ours: kube-scheduler sees a taint on such a
// node.
const (
	notReady      = "node(s) were not ready"
	unschedulable = "node(s) were unschedulable"
	tainted       = "node(s) had untolerated taint(s)"
	unmatched     = "node(s) didn't match Pod's node affinity/selector"
)

// classOf returns the Pod's class, computing it for the first Pod of its kind.
func (v *View) classOf(p *corev1.Pod) *class {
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
	qos := "-"
	if bestEffort(p) { // see toleratesByClass
		qos = "B"
	}
	if len(p.Spec.NodeSelector) == 0 && affinity == nil && len(p.Spec.Tolerations) == 0 {
		return qos
	}
	wanted := corev1.PodSpec{NodeSelector: p.Spec.NodeSelector, Tolerations: p.Spec.Tolerations}
	if affinity != nil {
		wanted.Affinity = &corev1.Affinity{NodeAffinity: affinity}
	}
	encoded, err := wanted.Marshal()
	if err != nil {
		panic("sched: a stored Pod cannot be encoded: " + err.Error())
	}
	return qos + string(encoded)
}

func nodeAffinity(p *corev1.Pod) *corev1.NodeAffinity {
	if p.Spec.Affinity == nil {
		return nil
	}
	return p.Spec.Affinity.NodeAffinity
}

func (v *View) newClass(p *corev1.Pod) *class {
	c := &class{
		scores:   make([]float64, len(v.nodes)),
		excluded: make([]string, len(v.nodes)),
	}
	required := nodeaffinity.GetRequiredNodeAffinity(p)
	preferred := preferredTerms(p)
	var affinities, taints []float64 // by position in c.allowed
	for i := range v.nodes {
		n := &v.nodes[i]
		if c.excluded[i] = n.excludes(p, required); c.excluded[i] != "" {
			continue
		}
		c.allowed = append(c.allowed, int32(i))
		affinity := 0.0
		if preferred != nil {
			affinity = float64(preferred.Score(n.object))
		}
		affinities = append(affinities, affinity)
		taints = append(taints, n.softTaints(p))
	}
	c.score(affinities, taints)
	return c
}

// score fills in the scores of the allowed nodes. As in kube-scheduler, the highest affinity and the largest number of
// taints set the scale.
func (c *class) score(affinities, taints []float64) {
	maxAffinity := highest(affinities)
	maxTaints := highest(taints)
	for at, i := range c.allowed {
		c.scores[i] = weightTaints * 100
		if maxTaints > 0 {
			c.scores[i] -= weightTaints * 100 * taints[at] / maxTaints
		}
		if maxAffinity > 0 {
			c.scores[i] += weightAffinity * 100 * affinities[at] / maxAffinity
		}
	}
}

// preferredTerms returns nil if the Pod prefers no node. Invalid terms never get here: they reject the revision.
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

// highest returns the largest of the values, at least 0.
func highest(values []float64) float64 {
	highest := 0.0
	for _, v := range values {
		highest = max(highest, v)
	}
	return highest
}

// excludes returns why the Pod may not use the node, or "" if it may.
func (n *node) excludes(p *corev1.Pod, required nodeaffinity.RequiredNodeAffinity) string {
	if why := n.repels(p); why != "" {
		return why
	}
	if !matchesNode(required, n.object) {
		return unmatched
	}
	return ""
}

func matchesNode(required nodeaffinity.RequiredNodeAffinity, n *corev1.Node) bool {
	match, err := required.Match(n)
	return err == nil && match
}

// repels returns why the node's state or taints keep the Pod away, or "" if they do not.
func (n *node) repels(p *corev1.Pod) string {
	cordon := corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	switch {
	case !n.ready:
		return notReady
	case n.object.Spec.Unschedulable && !tolerates(p, &cordon):
		return unschedulable
	}
	for i := range n.object.Spec.Taints {
		taint := &n.object.Spec.Taints[i]
		if taint.Effect != corev1.TaintEffectPreferNoSchedule && !tolerates(p, taint) {
			return tainted
		}
	}
	return ""
}

// softTaints counts the PreferNoSchedule taints that the Pod does not tolerate.
func (n *node) softTaints(p *corev1.Pod) float64 {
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
	return toleratesByClass(p, taint) ||
		schedulinghelper.TolerationsTolerateTaint(klog.Background(), p.Spec.Tolerations, taint, false)
}
