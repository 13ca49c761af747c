package podcontrol

import (
	"iter"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// ReasonWaitingForVolume is the reason of a Pod's PodScheduled condition, and of a workload's Progressing condition,
// while a VolumeTask delays them. Their deadlines do not run meanwhile: the revision judges the task itself.
const ReasonWaitingForVolume = "WaitingForVolume"

// IsWaitingForVolume reports whether the scheduler has found that a Pod must wait for a VolumeTask.
func IsWaitingForVolume(pod *corev1.Pod) bool {
	return podstatus.PodCondition(pod, corev1.PodScheduled).Reason == ReasonWaitingForVolume
}

// AwaitsVolumeTask reports whether a claim of a workload's Pods is being transferred, or is held for a backup.
func AwaitsVolumeTask(r state.Reader, workload object.Object) bool {
	if state.Len[*object.VolumeTask](r) == 0 || !mayUseClaims(workload) {
		return false
	}
	for pod := range tables.PodsOf(r, workload) {
		for _, name := range provision.Claims(pod) {
			key := state.Key{Namespace: pod.Namespace, Name: name}
			transfer := tables.Transfer(r, key)
			if transfer != nil && volumes.IsUnderway(transfer) || tables.HoldingTask(r, key) != nil {
				return true
			}
		}
	}
	return false
}

func mayUseClaims(workload object.Object) bool {
	for range provision.Claims(&corev1.Pod{Spec: object.KindOf(workload).Workload.Template(workload).Spec}) {
		return true
	}
	set, ok := workload.(*appsv1.StatefulSet)
	return ok && len(set.Spec.VolumeClaimTemplates) > 0
}

// VolumeTaskTrigger wakes the workloads of type T whose Pods use the claim of a task that takes a step.
func VolumeTaskTrigger[T object.Object]() engine.Trigger {
	return engine.EachMany(func(r state.Reader, task *object.VolumeTask, add func(state.Key)) {
		if task.Spec.Type.IsTransfer() || task.HoldsClaim() {
			addClaimUsers[T](r, task, add)
		}
	})
}

func addClaimUsers[T object.Object](r state.Reader, task *object.VolumeTask, add func(state.Key)) {
	addWorkloads[T](r, state.ListBy(r, tables.PodsByClaim, volumes.ClaimOfTask(task).String()), add)
}

// addWorkloads adds the top-level workloads of the Pods, if they are of type T.
func addWorkloads[T object.Object](r state.Reader, pods iter.Seq[*corev1.Pod], add func(state.Key)) {
	for pod := range pods {
		_, top := tables.Owners(r, pod)
		if d := tables.DeploymentOfOrphan(r, pod); d != nil {
			top = d
		}
		if workload, ok := top.(T); ok {
			add(state.KeyOf(workload))
		}
	}
}

// AwaitedBySuccessors says what the successors of healthy Pods still lack: a copy of a volume that moves, or images on
// the node that they will run on. It returns "" if a rollout may stop the Pods.
func AwaitedBySuccessors(r state.Reader, pods []*corev1.Pod, images []string) string {
	nodes := map[string]bool{}
	for _, pod := range pods {
		if reason := AwaitedCopy(r, pod); reason != "" {
			return reason
		}
		node := pod.Spec.NodeName
		for _, task := range movesOf(r, pod) {
			node = task.Spec.Node
		}
		nodes[node] = true
	}
	return MissingImages(r, nodes, images)
}
