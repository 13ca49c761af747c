package endpoints

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// markStandby sends all traffic to one of the two Pods of a Compose service that is being updated. Otherwise a page of
// one release would ask the other for its assets. The other Pod is published like one that is terminating, so nodes
// fall back to it by themselves.
func markStandby(r state.Reader, pods []*corev1.Pod, groups []portGroup) {
	standby := standbyPod(r, pods)
	if standby == nil {
		return
	}
	for _, group := range groups {
		for i := range group.endpoints {
			if e := &group.endpoints[i]; e.TargetRef.UID == standby.UID {
				e.Conditions.Ready, e.Conditions.Terminating = new(false), new(true)
			}
		}
	}
}

// standbyPod returns the old Pod once the new one serves, the new one if it has failed, or else nil.
func standbyPod(r state.Reader, pods []*corev1.Pod) *corev1.Pod {
	if len(pods) < 2 || tables.ProjectName(pods[0]) == "" {
		return nil
	}
	active := slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return !podcontrol.Active(pod) })
	if len(active) != 2 {
		return nil
	}
	old, successor := active[0], active[1]
	if !replaces(r, successor, old) {
		old, successor = successor, old
	}
	if !replaces(r, successor, old) || !isReady(old) {
		return nil
	}
	canServe := isReady(successor) && hasPortsOf(successor, old)
	mayCrashAgain := hasExited(successor) && (!canServe || listening.JustOpened(successor))
	hasFailedCommit := responses.IsUnproven(successor) && failedRevision(r) != nil
	switch {
	case mayCrashAgain || hasFailedCommit:
		return successor
	case canServe:
		return old
	}
	return nil
}

func hasExited(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		return s.State.Terminated != nil || s.LastTerminationState.Terminated != nil
	})
}

// replaces reports whether two Pods belong to a Deployment with one replica, and only the first is up to date.
func replaces(r state.Reader, successor, old *corev1.Pod) bool {
	creator, top := tables.Owners(r, successor)
	oldCreator, oldTop := tables.Owners(r, old)
	d, ok := top.(*appsv1.Deployment)
	if !ok || oldTop == nil || oldTop.GetUID() != d.UID {
		return false
	}
	isSingle := ptr.Deref(d.Spec.Replicas, 1) == 1
	return isSingle && object.IsUpToDate(d, creator, successor) && !object.IsUpToDate(d, oldCreator, old)
}

// hasPortsOf reports whether an old Pod is seen to listen, and its successor listens on all of its ports.
func hasPortsOf(successor, old *corev1.Pod) bool {
	needed, _ := listening.ReachablePorts(old)
	open, _ := listening.ReachablePorts(successor)
	isClosed := func(port int32) bool { return !slices.Contains(open, port) }
	return len(needed) > 0 && !slices.ContainsFunc(needed, isClosed)
}
