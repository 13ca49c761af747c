package replicaset

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// podsToDelete returns the n Pods to delete, chosen as in Kubernetes.
func podsToDelete(r state.Reader, rs *replicaSet, active []*corev1.Pod, n int) []*corev1.Pod {
	if n >= len(active) {
		return active
	}
	siblings := siblingsByNode(r, rs)
	ranked := slices.Clone(active)
	slices.SortStableFunc(ranked, func(a, b *corev1.Pod) int {
		return cmp.Or(
			lists.CompareBools(a.Spec.NodeName != "", b.Spec.NodeName != ""),
			cmp.Compare(phaseOrder(a), phaseOrder(b)),
			lists.CompareBools(podstatus.PodReady(a), podstatus.PodReady(b)),
			cmp.Compare(deletionCost(a), deletionCost(b)),
			cmp.Compare(siblings[b.Spec.NodeName], siblings[a.Spec.NodeName]),
			laterFirst(readySince(a), readySince(b)),
			cmp.Compare(podcontrol.MaxRestarts(b), podcontrol.MaxRestarts(a)),
			laterFirst(a.CreationTimestamp.Time, b.CreationTimestamp.Time),
			strings.Compare(string(a.UID), string(b.UID)),
		)
	})
	return ranked[:n]
}

// siblingsByNode counts the active Pods of the whole Deployment on each node, or only the Pods of rs if rs has no
// Deployment.
func siblingsByNode(r state.Reader, rs *replicaSet) map[string]int {
	sets := []*replicaSet{rs}
	if ref := metav1.GetControllerOfNoCopy(rs.owner); ref != nil {
		sets = nil
		for sibling := range state.ListBy(r, tables.ReplicaSetsByOwner, string(ref.UID)) {
			sets = append(sets, fromReplicaSet(sibling))
		}
	}
	count := map[string]int{}
	for _, set := range sets {
		for _, pod := range surveyPods(r, set, time.Time{}).active {
			count[pod.Spec.NodeName]++
		}
	}
	return count
}

// laterFirst compares so that later times come first. A zero time is unknown and comes before all others.
func laterFirst(a, b time.Time) int {
	if a.IsZero() || b.IsZero() {
		return lists.CompareBools(!a.IsZero(), !b.IsZero())
	}
	return b.Compare(a)
}

func phaseOrder(pod *corev1.Pod) int {
	switch pod.Status.Phase {
	case corev1.PodRunning:
		return 2
	case corev1.PodUnknown:
		return 1
	}
	return 0
}

func readySince(pod *corev1.Pod) time.Time {
	ready := podstatus.PodCondition(pod, corev1.PodReady)
	if ready.Status != corev1.ConditionTrue {
		return time.Time{}
	}
	return ready.LastTransitionTime.Time
}

// deletionCost returns the value of the Pod's pod-deletion-cost annotation, or 0 if it is missing or malformed, as in
// Kubernetes.
func deletionCost(pod *corev1.Pod) int32 {
	cost, err := strconv.ParseInt(pod.Annotations[corev1.PodDeletionCost], 10, 32)
	if err != nil {
		return 0
	}
	return int32(cost)
}
