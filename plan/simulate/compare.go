package simulate

import (
	"cmp"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// owner identifies what a Pod is listed under: its topmost workload, or the Pod itself if it has none.
type owner struct{ namespace, kind, name string }

// podCounts counts what happens to the Pods of one owner.
type podCounts struct {
	effect.Workload // has Kept and Gated, but no other counts yet
	removed         int
	nodes           map[string]int // new Pods by node
	unschedulable   map[string]int // new Pods by reason
	obstacle        string         // why old Pods stay: no node could run their successors
}

// comparePods reports what happened to every Pod between two snapshots. Pods are matched by UID.
func comparePods(before, after *state.Snapshot) effect.PodReport {
	byOwner := map[owner]*podCounts{}
	countsFor := func(r state.Reader, pod *corev1.Pod) *podCounts {
		o := ownerOf(r, pod)
		if byOwner[o] == nil {
			byOwner[o] = &podCounts{nodes: map[string]int{}, unschedulable: map[string]int{}}
			byOwner[o].Workload = effect.Workload{Kind: o.kind, Namespace: o.namespace, Name: o.name}
			if _, top := tables.Owners(r, pod); top != nil {
				byOwner[o].Compose = composeview.PartOf(top)
			}
		}
		return byOwner[o]
	}
	existed := map[types.UID]bool{}
	for pod := range state.List[*corev1.Pod](before, "") {
		existed[pod.UID] = true
		if current, ok := state.Get[*corev1.Pod](after, state.KeyOf(pod)); ok && current.UID == pod.UID {
			countsFor(before, pod).Kept++
		} else {
			countsFor(before, pod).removed++
		}
	}
	for pod := range state.List[*corev1.Pod](after, "") {
		switch counts := countsFor(after, pod); {
		case existed[pod.UID]:
		case len(pod.Spec.SchedulingGates) > 0:
			counts.Gated++
		case pod.Spec.NodeName == "":
			counts.unschedulable[unschedulableReason(pod)]++
		default:
			counts.nodes[pod.Spec.NodeName]++
		}
	}
	addObstacles[*appsv1.Deployment](byOwner, before, after)
	addObstacles[*appsv1.StatefulSet](byOwner, before, after)
	addObstacles[*appsv1.DaemonSet](byOwner, before, after)
	return reportOf(byOwner)
}

// addObstacles records the rollouts that cannot begin because no node could run their new Pods.
func addObstacles[T object.Object](byOwner map[owner]*podCounts, before, after *state.Snapshot) {
	for workload := range state.ListBy(after, tables.RolloutsWithoutNode[T](), "") {
		kind := object.KindOf(workload)
		old, existed := state.Get[T](before, state.KeyOf(workload))
		if existed && old.GetGeneration() == workload.GetGeneration() && kind.Workload.Rollout(old).LacksNode {
			continue // an earlier commit has caused it
		}
		if counts := byOwner[owner{workload.GetNamespace(), kind.Kind, workload.GetName()}]; counts != nil {
			counts.obstacle = kind.Workload.Rollout(workload).WaitingFor
		}
	}
}

// unschedulableReason returns the scheduler's reason for not placing a Pod.
func unschedulableReason(pod *corev1.Pod) string {
	if c := podstatus.PodCondition(pod, corev1.PodScheduled); c.Status == corev1.ConditionFalse {
		return c.Message
	}
	return "it was not scheduled"
}

func ownerOf(r state.Reader, pod *corev1.Pod) owner {
	controller, top := tables.Owners(r, pod)
	if top != nil {
		return owner{pod.Namespace, object.KindOf(top).Kind, top.GetName()}
	}
	ref := metav1.GetControllerOfNoCopy(pod)
	if controller != nil { // the controller's own owner has just been deleted
		ref = metav1.GetControllerOfNoCopy(controller)
	}
	if ref == nil {
		return owner{pod.Namespace, "Pod", pod.Name}
	}
	return owner{pod.Namespace, ref.Kind, ref.Name}
}

func reportOf(byOwner map[owner]*podCounts) effect.PodReport {
	report := effect.PodReport{Workloads: []effect.Workload{}}
	owners := slices.SortedFunc(maps.Keys(byOwner), func(a, b owner) int {
		return cmp.Or(cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name))
	})
	for _, o := range owners {
		w := byOwner[o].workload()
		report.Kept += w.Kept
		report.Replaced += w.Replaced
		report.Created += w.Created
		report.Deleted += w.Deleted
		for _, u := range w.Unschedulable {
			report.Unschedulable += u.Pods
		}
		if w.Replaced+w.Created+w.Deleted > 0 || len(w.Unschedulable) > 0 {
			report.Workloads = append(report.Workloads, w)
		}
	}
	return report
}

// workload pairs removed Pods with new ones, and counts each pair as a replacement.
func (c *podCounts) workload() effect.Workload {
	w, added := c.Workload, c.Gated
	for _, node := range slices.Sorted(maps.Keys(c.nodes)) {
		w.Nodes = append(w.Nodes, effect.NodePodCount{Node: node, Pods: c.nodes[node]})
		added += c.nodes[node]
	}
	for _, reason := range slices.Sorted(maps.Keys(c.unschedulable)) {
		w.Unschedulable = append(w.Unschedulable, effect.Unschedulable{Reason: reason, Pods: c.unschedulable[reason]})
		added += c.unschedulable[reason]
	}
	if c.obstacle != "" && len(w.Unschedulable) == 0 {
		w.Unschedulable = []effect.Unschedulable{{Reason: c.obstacle, Pods: 1}} // only the first one was tried
	}
	w.Replaced = min(added, c.removed)
	w.Created, w.Deleted = added-w.Replaced, c.removed-w.Replaced
	return w
}
