package sched

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// dice draws the parts of a random cluster. There are few different values, so that rules often match.
type dice struct{ *rand.Rand }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d dice) pick(values ...string) string { return values[d.IntN(len(values))] }

func (d dice) cores(least, most int) corev1.ResourceList {
	n := int64(least + d.IntN(most-least+1))
	return corev1.ResourceList{"cpu": *resource.NewQuantity(n, resource.DecimalSI)}
}

func (d dice) node(name string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}}
	n.Labels = map[string]string{host: name, "disk": d.pick("ssd", "ssd", "hdd")}
	n.Status.Allocatable = d.cores(2, 4)
	n.Status.Allocatable["pods"] = *resource.NewQuantity(100, resource.DecimalSI)
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	if !d.oneIn(6) {
		n.Labels[zone] = d.pick("1", "2", "3")
	}
	if d.oneIn(6) {
		taint("gpu", corev1.TaintEffectNoSchedule)(n)
	}
	return n
}

func (d dice) selector() *metav1.LabelSelector {
	if !d.oneIn(3) {
		return selecting(d.pick("web", "db"))
	}
	return &metav1.LabelSelector{MatchExpressions: []requirement{[]requirement{
		{Key: "app", Operator: metav1.LabelSelectorOpIn, Values: []string{"web", "db"}},
		{Key: "version", Operator: metav1.LabelSelectorOpNotIn, Values: []string{"1"}},
		{Key: "version", Operator: metav1.LabelSelectorOpExists},
		{Key: "version", Operator: metav1.LabelSelectorOpDoesNotExist},
	}[d.IntN(4)]}}
}

func (d dice) term() corev1.PodAffinityTerm {
	t := corev1.PodAffinityTerm{LabelSelector: d.selector(), TopologyKey: d.pick(host, zone)}
	switch d.IntN(8) {
	case 0:
		t.Namespaces = []string{"shop"}
	case 1:
		t.NamespaceSelector = &metav1.LabelSelector{}
	case 2:
		t.NamespaceSelector = &metav1.LabelSelector{MatchLabels: namespaceLabels["shop"]}
	case 3:
		t.MatchLabelKeys = []string{"version"}
	case 4:
		t.MismatchLabelKeys = []string{"version"}
	}
	return t
}

func (d dice) constraint(key string) corev1.TopologySpreadConstraint {
	c := corev1.TopologySpreadConstraint{
		MaxSkew:           1 + d.Int32N(4)/3,
		TopologyKey:       key,
		WhenUnsatisfiable: corev1.UnsatisfiableConstraintAction(d.pick("DoNotSchedule", "ScheduleAnyway")),
		LabelSelector:     d.selector(),
	}
	switch d.IntN(6) {
	case 0:
		c.MinDomains = new(int32(3))
	case 1:
		c.NodeAffinityPolicy = new(corev1.NodeInclusionPolicyIgnore)
	case 2:
		c.NodeTaintsPolicy = new(corev1.NodeInclusionPolicyHonor)
	case 3:
		c.MatchLabelKeys = []string{"version"}
	}
	return c
}

func (d dice) pod(name string, rules int) *corev1.Pod {
	p := aPod(name, labelled(d.pick("web", "db")), inNamespace(d.pick("default", "default", "default", "shop")))
	p.Spec.Priority = new(d.Int32N(4) - 1)
	p.Spec.Containers[0].Resources.Requests = d.cores(1, 2)
	p.Spec.Containers[0].Resources.Requests["memory"] = resource.Quantity{}
	if !d.oneIn(3) {
		p.Labels["version"] = d.pick("1", "2")
	}
	for range rules {
		d.addRule(p)
	}
	return p
}

func (d dice) addRule(p *corev1.Pod) {
	weighted := func(terms *[]corev1.WeightedPodAffinityTerm) {
		*terms = append(*terms, corev1.WeightedPodAffinityTerm{Weight: 1 + d.Int32N(100), PodAffinityTerm: d.term()})
	}
	switch d.IntN(10) {
	case 0:
		terms := &nearnessOf(p).RequiredDuringSchedulingIgnoredDuringExecution
		*terms = append(*terms, d.term())
	case 1:
		terms := &antiAffinityOf(p).RequiredDuringSchedulingIgnoredDuringExecution
		*terms = append(*terms, d.term())
	case 2:
		weighted(&nearnessOf(p).PreferredDuringSchedulingIgnoredDuringExecution)
	case 3:
		weighted(&antiAffinityOf(p).PreferredDuringSchedulingIgnoredDuringExecution)
	case 4, 5, 6:
		p.Spec.TopologySpreadConstraints = append(p.Spec.TopologySpreadConstraints, d.constraint(d.pick(host, zone)))
	case 7:
		selects("disk", "ssd")(p)
	case 8:
		toleratesKey("gpu")(p)
	case 9:
		p.Spec.PreemptionPolicy = new(corev1.PreemptNever)
	}
}

// randomCluster returns a cluster, and Pods to place in it in their order.
func randomCluster(seed uint64) (m model, waiting []*corev1.Pod) {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	for i := range 2 + d.IntN(3) {
		m.nodes = append(m.nodes, d.node(fmt.Sprint("n", i)))
	}
	for i := range d.IntN(8) {
		p := d.pod(fmt.Sprint("r", i), d.IntN(2))
		serving(m.nodes[d.IntN(len(m.nodes))].Name)(p)
		if d.oneIn(12) {
			terminating(p)
		}
		if i == 0 && seed%4 == 0 {
			daemon(p)
		}
		m.pods = append(m.pods, p)
	}
	if d.oneIn(2) {
		m.budgets = append(m.budgets, aBudget(d.pick("web", "db"), 1+d.IntN(2)))
	}
	for i := range 3 {
		waiting = append(waiting, d.pod(fmt.Sprint("w", i), d.IntN(4)))
	}
	slices.SortStableFunc(waiting, placedBefore)
	return m, waiting
}

func TestRandomClustersAgreeWithTheModel(t *testing.T) {
	const clusters = 10_000
	s := statetest.New(t, aNamespace("shop", namespaceLabels["shop"]))
	discard := errors.New("discard the cluster")
	outcomes := map[string]int{}
	for seed := range uint64(clusters) {
		m, waiting := randomCluster(seed)
		_, _ = s.Update(t.Context(), func(tx *state.Txn) error {
			m.store(tx)
			v := NewView(tx)
			for _, p := range waiting {
				outcome, err := m.compare(v, p, podcontrol.NewBudgets(tx))
				if err != nil {
					t.Fatalf("seed %d, Pod %s: %v", seed, p.Name, err)
				}
				outcomes[outcome]++
			}
			return discard
		})
	}
	t.Log(outcomes)
	for _, outcome := range []string{"placed", "preempts", "waits", "stopped by a budget", "fits nowhere"} {
		if outcomes[outcome] < clusters/100 {
			t.Errorf("the outcome %q is too rare to be tested: %v", outcome, outcomes)
		}
	}
}

func (m model) store(tx *state.Txn) {
	for _, n := range m.nodes {
		tx.Create(n)
	}
	for _, p := range m.pods {
		tx.Create(p)
	}
	for _, b := range m.budgets {
		tx.Create(b)
	}
}

// compare places p in both the view and the model, and returns an error if they disagree.
func (m *model) compare(v *View, p *corev1.Pod, budgets *podcontrol.Budgets) (outcome string, err error) {
	d := v.demand(p)
	var fitting []*corev1.Node
	for i, n := range m.nodes {
		fits := m.fits(p, n)
		if v.accepts(int32(i), d) != fits {
			return "", fmt.Errorf("fits on %s = %t, want %t (%s)", n.Name, !fits, fits, v.excludes(int32(i), d))
		}
		if fits {
			fitting = append(fitting, n)
		}
	}
	i, _ := v.choose(d)
	switch {
	case (i >= 0) != (len(fitting) > 0):
		return "", fmt.Errorf("chose node %d, and the Pod fits on %d nodes", i, len(fitting))
	case i < 0:
		return m.comparePreemption(v.preempt(d, budgets), p)
	}
	scores, name := m.scores(p, fitting), m.nodes[i].Name
	if scores[name] < slices.Max(slices.Collect(maps.Values(scores)))-1e-6 {
		return "", fmt.Errorf("chose %s, and the scores are %v", name, scores)
	}
	v.reserve(i, d)
	bound := *p
	bound.Spec.NodeName = name
	m.pods = append(m.pods, &bound)
	return "placed", nil
}

func (m model) comparePreemption(how preemption, p *corev1.Pod) (outcome string, err error) {
	var got, want []string
	if how.possible {
		got = append(got, m.nodes[how.node].Name)
	}
	for _, r := range how.victims {
		got = append(got, r.pod.Name)
	}
	node, victims := m.preempt(p)
	if node != "" {
		want = append(want, node)
	}
	for _, victim := range victims {
		want = append(want, victim.Name)
	}
	switch {
	case !slices.Equal(got, want):
		return "", fmt.Errorf("node and victims = %v, want %v", got, want)
	case len(victims) > 0:
		return "preempts", nil
	case node != "":
		return "waits", nil
	case how.budget.Name != "":
		return "stopped by a budget", nil
	}
	return "fits nowhere", nil
}

func terminating(p *corev1.Pod) {
	p.DeletionTimestamp = &metav1.Time{Time: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
}
