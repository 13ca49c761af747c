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
	"github.com/mainstay-cluster/mainstay/test/tier"
)

// generator draws the parts of a random cluster. There are few different values, so that rules often match.
type generator struct{ *rand.Rand }

func (gen generator) oneIn(n int) bool { return gen.IntN(n) == 0 }

func (gen generator) pick(values ...string) string { return values[gen.IntN(len(values))] }

func (gen generator) cores(least, most int) corev1.ResourceList {
	n := int64(least + gen.IntN(most-least+1))
	return corev1.ResourceList{"cpu": *resource.NewQuantity(n, resource.DecimalSI)}
}

func (gen generator) node(name string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}}
	n.Labels = map[string]string{host: name, "disk": gen.pick("ssd", "ssd", "hdd")}
	n.Status.Allocatable = gen.cores(2, 4)
	n.Status.Allocatable["pods"] = *resource.NewQuantity(100, resource.DecimalSI)
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	if !gen.oneIn(6) {
		n.Labels[zone] = gen.pick("1", "2", "3")
	}
	if gen.oneIn(6) {
		taint("gpu", corev1.TaintEffectNoSchedule)(n)
	}
	return n
}

func (gen generator) selector() *metav1.LabelSelector {
	if !gen.oneIn(3) {
		return selecting(gen.pick("web", "db"))
	}
	return &metav1.LabelSelector{MatchExpressions: []labelRequirement{[]labelRequirement{
		{Key: "app", Operator: metav1.LabelSelectorOpIn, Values: []string{"web", "db"}},
		{Key: "version", Operator: metav1.LabelSelectorOpNotIn, Values: []string{"1"}},
		{Key: "version", Operator: metav1.LabelSelectorOpExists},
		{Key: "version", Operator: metav1.LabelSelectorOpDoesNotExist},
	}[gen.IntN(4)]}}
}

func (gen generator) term() corev1.PodAffinityTerm {
	t := corev1.PodAffinityTerm{LabelSelector: gen.selector(), TopologyKey: gen.pick(host, zone)}
	switch gen.IntN(8) {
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

func (gen generator) constraint(key string) corev1.TopologySpreadConstraint {
	c := corev1.TopologySpreadConstraint{
		MaxSkew:           1 + gen.Int32N(4)/3,
		TopologyKey:       key,
		WhenUnsatisfiable: corev1.UnsatisfiableConstraintAction(gen.pick("DoNotSchedule", "ScheduleAnyway")),
		LabelSelector:     gen.selector(),
	}
	switch gen.IntN(6) {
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

func (gen generator) pod(name string, rules int) *corev1.Pod {
	p := aPod(name, labelled(gen.pick("web", "db")), inNamespace(gen.pick("default", "default", "default", "shop")))
	p.Spec.Priority = new(gen.Int32N(4) - 1)
	p.Spec.Containers[0].Resources.Requests = gen.cores(1, 2)
	p.Spec.Containers[0].Resources.Requests["memory"] = resource.Quantity{}
	if !gen.oneIn(3) {
		p.Labels["version"] = gen.pick("1", "2")
	}
	for range rules {
		gen.addRule(p)
	}
	return p
}

func (gen generator) addRule(p *corev1.Pod) {
	weighted := func(terms *[]corev1.WeightedPodAffinityTerm) {
		term := corev1.WeightedPodAffinityTerm{Weight: 1 + gen.Int32N(100), PodAffinityTerm: gen.term()}
		*terms = append(*terms, term)
	}
	switch gen.IntN(10) {
	case 0:
		terms := &ensurePodAffinity(p).RequiredDuringSchedulingIgnoredDuringExecution
		*terms = append(*terms, gen.term())
	case 1:
		terms := &ensureAntiAffinity(p).RequiredDuringSchedulingIgnoredDuringExecution
		*terms = append(*terms, gen.term())
	case 2:
		weighted(&ensurePodAffinity(p).PreferredDuringSchedulingIgnoredDuringExecution)
	case 3:
		weighted(&ensureAntiAffinity(p).PreferredDuringSchedulingIgnoredDuringExecution)
	case 4, 5, 6:
		c := gen.constraint(gen.pick(host, zone))
		p.Spec.TopologySpreadConstraints = append(p.Spec.TopologySpreadConstraints, c)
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
	gen := generator{rand.New(rand.NewPCG(seed, 0))}
	for i := range 2 + gen.IntN(3) {
		m.nodes = append(m.nodes, gen.node(fmt.Sprint("n", i)))
	}
	for i := range gen.IntN(8) {
		p := gen.pod(fmt.Sprint("r", i), gen.IntN(2))
		readyOn(m.nodes[gen.IntN(len(m.nodes))].Name)(p)
		if gen.oneIn(12) {
			terminating(p)
		}
		if i == 0 && seed%4 == 0 {
			daemon(p)
		}
		m.pods = append(m.pods, p)
	}
	if gen.oneIn(2) {
		m.budgets = append(m.budgets, aBudget(gen.pick("web", "db"), 1+gen.IntN(2)))
	}
	for i := range 3 {
		waiting = append(waiting, gen.pod(fmt.Sprint("w", i), gen.IntN(4)))
	}
	slices.SortStableFunc(waiting, compareQueueOrder)
	return m, waiting
}

func TestRandomClustersAgreeWithTheModel(t *testing.T) {
	clusters := tier.Size(4000, 10_000)
	s := statetest.New(t, aNamespace("shop", namespaceLabels["shop"]))
	discard := errors.New("discard the cluster")
	outcomes := map[string]int{}
	for seed := range uint64(clusters) {
		m, waiting := randomCluster(seed)
		_, _ = s.Update(t.Context(), func(tx *state.Txn) error {
			m.store(tx)
			v := newUncachedView(tx)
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
func (m *model) compare(v *clusterView, p *corev1.Pod, budgets *podcontrol.Budgets) (outcome string, err error) {
	incoming := v.preFilter(p)
	var fitting []*corev1.Node
	for i, n := range m.nodes {
		fits := m.fits(p, n)
		if v.isFeasible(int32(i), incoming) != fits {
			return "", fmt.Errorf("fits on %s = %t, want %t (%s)", n.Name, !fits, fits, v.filter(int32(i), incoming))
		}
		if fits {
			fitting = append(fitting, n)
		}
	}
	i, _ := v.findNode(incoming)
	switch {
	case (i >= 0) != (len(fitting) > 0):
		return "", fmt.Errorf("chose node %d, and the Pod fits on %d nodes", i, len(fitting))
	case i < 0:
		return m.comparePreemption(v.preemptor.findPreemption(incoming, budgets), p)
	}
	scores, name := m.scores(p, fitting), m.nodes[i].Name
	if scores[name] < slices.Max(slices.Collect(maps.Values(scores)))-1e-6 {
		return "", fmt.Errorf("chose %s, and the scores are %v", name, scores)
	}
	v.reserve(i, incoming)
	bound := *p
	bound.Spec.NodeName = name
	m.pods = append(m.pods, &bound)
	return "placed", nil
}

func (m model) comparePreemption(candidate preemption, p *corev1.Pod) (outcome string, err error) {
	var got, want []string
	if candidate.possible {
		got = append(got, m.nodes[candidate.node].Name)
	}
	for _, r := range candidate.victims {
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
	case candidate.blockingBudget.Name != "":
		return "stopped by a budget", nil
	}
	return "fits nowhere", nil
}

func terminating(p *corev1.Pod) {
	p.DeletionTimestamp = &metav1.Time{Time: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
}
