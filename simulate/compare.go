package simulate

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func podCount(r state.Reader) int { return state.Len[*corev1.Pod](r) }

// owner identifies what a Pod is listed under: its topmost workload, or the Pod itself if it has none.
type owner struct{ namespace, kind, name string }

// tally counts what happens to the Pods of one owner.
type tally struct {
	kept, gone    int
	gated         int            // new Pods with scheduling gates
	nodes         map[string]int // of new Pods
	unschedulable map[string]int // new Pods by reason
}

// comparePods reports what happened to every Pod between two snapshots. Pods are the same if their uids are.
func comparePods(before, after *state.Snapshot) plan.PodReport {
	tallies := map[owner]*tally{}
	of := func(r state.Reader, pod *corev1.Pod) *tally {
		o := ownerOf(r, pod)
		if tallies[o] == nil {
			tallies[o] = &tally{nodes: map[string]int{}, unschedulable: map[string]int{}}
		}
		return tallies[o]
	}
	was := map[types.UID]bool{}
	for pod := range state.List[*corev1.Pod](before, "") {
		was[pod.UID] = true
		if now, ok := state.Get[*corev1.Pod](after, state.KeyOf(pod)); ok && now.UID == pod.UID {
			of(before, pod).kept++
		} else {
			of(before, pod).gone++
		}
	}
	for pod := range state.List[*corev1.Pod](after, "") {
		switch t := of(after, pod); {
		case was[pod.UID]:
		case len(pod.Spec.SchedulingGates) > 0:
			t.gated++
		case pod.Spec.NodeName == "":
			t.unschedulable[whyNot(pod)]++
		default:
			t.nodes[pod.Spec.NodeName]++
		}
	}
	return reportOf(tallies)
}

// whyNot returns the scheduler's reason for not placing a Pod.
func whyNot(pod *corev1.Pod) string {
	if c := object.PodCondition(pod, corev1.PodScheduled); c.Status == corev1.ConditionFalse {
		return c.Message
	}
	return "it was not scheduled"
}

func ownerOf(r state.Reader, pod *corev1.Pod) owner {
	maker, top := tables.Owners(r, pod)
	if top != nil {
		return owner{pod.Namespace, object.KindOf(top).Kind, top.GetName()}
	}
	ref := metav1.GetControllerOfNoCopy(pod)
	if maker != nil { // its own owner has just been deleted
		ref = metav1.GetControllerOfNoCopy(maker)
	}
	if ref == nil {
		return owner{pod.Namespace, "Pod", pod.Name}
	}
	return owner{pod.Namespace, ref.Kind, ref.Name}
}

func reportOf(tallies map[owner]*tally) plan.PodReport {
	report := plan.PodReport{Workloads: []plan.Workload{}}
	owners := slices.SortedFunc(maps.Keys(tallies), func(a, b owner) int {
		return cmp.Or(cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name))
	})
	for _, o := range owners {
		w := tallies[o].workload(o)
		report.Kept += w.Kept
		report.Replaced += w.Replaced
		report.Created += w.Created
		report.Deleted += w.Deleted
		for _, u := range w.Unschedulable {
			report.Unschedulable += u.Pods
		}
		if w.Replaced+w.Created+w.Deleted > 0 {
			report.Workloads = append(report.Workloads, w)
		}
	}
	return report
}

// workload pairs Pods that went with Pods that came.
func (t *tally) workload(o owner) plan.Workload {
	w := plan.Workload{
		Kind:      o.kind,
		Namespace: o.namespace,
		Name:      o.name,
		Kept:      t.kept,
		Gated:     t.gated,
	}
	came := t.gated
	for _, node := range slices.Sorted(maps.Keys(t.nodes)) {
		w.Nodes = append(w.Nodes, plan.NodeShare{Node: node, Pods: t.nodes[node]})
		came += t.nodes[node]
	}
	for _, reason := range slices.Sorted(maps.Keys(t.unschedulable)) {
		w.Unschedulable = append(w.Unschedulable, plan.Unschedulable{Reason: reason, Pods: t.unschedulable[reason]})
		came += t.unschedulable[reason]
	}
	w.Replaced = min(came, t.gone)
	w.Created, w.Deleted = came-w.Replaced, t.gone-w.Replaced
	return w
}
