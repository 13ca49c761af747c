package podcontrol

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// A commit may have removed a port. So a Pod is awaited only for a limited time after it has opened others, after
	// its probe has succeeded, or while it listens on nothing.
	nextPortTimeout     = 15 * time.Second
	probedPortTimeout   = 5 * time.Second
	maxFirstPortTimeout = 5 * time.Minute
	// portRecheckInterval applies while a Pod lacks a port that a Service needs. A commit may change that Service.
	portRecheckInterval = 5 * time.Second
	// maxComparedPods limits how many old Pods are compared with each other.
	maxComparedPods = 5
)

// AwaitedPort is a port that old Pods listen on, and a new one does not. The zero value means that there is none.
type AwaitedPort struct {
	Number int32
	Wait   time.Duration // until the next check
}

// OldPorts returns the ports on which the outdated Pods of a workload listen. It omits those that only some have, such
// as the port of an elected leader. The Pods of a StatefulSet may differ, and never overlap, so it has none.
func OldPorts(r state.Reader, workload object.Object) (ports []int32) {
	rollout := object.KindOf(workload).Workload.Rollout(workload)
	isRolledOut := rollout.Observed && (rollout.Updated == nil || *rollout.Updated == rollout.Pods)
	if _, isStatefulSet := workload.(*appsv1.StatefulSet); isStatefulSet || isRolledOut {
		return nil
	}
	compared := 0
	for pod, creator := range tables.PodsOf(r, workload) {
		if !Healthy(pod) || object.IsUpToDate(workload, creator, pod) {
			continue
		}
		open, known := listening.ReachablePorts(pod)
		if known && len(open) == 0 {
			continue // it may belong to a release that never worked
		}
		if compared > 0 {
			open = slices.DeleteFunc(open, func(port int32) bool { return !slices.Contains(ports, port) })
		}
		ports = open
		compared++
		if compared == maxComparedPods {
			break
		}
	}
	return ports
}

// AwaitedPortOf returns the port that a ready Pod must open before it can take over from Pods with the old ports.
func AwaitedPortOf(r state.Reader, pod *corev1.Pod, old []int32, now time.Time) AwaitedPort {
	if len(old) == 0 {
		return AwaitedPort{}
	}
	open, known := listening.ReachablePorts(pod)
	missing := slices.DeleteFunc(slices.Clone(old), func(port int32) bool { return slices.Contains(open, port) })
	if !known || len(missing) == 0 {
		return AwaitedPort{}
	}
	hasOtherPorts := len(open) >= len(old)
	i := slices.IndexFunc(missing, func(port int32) bool { return isTargetPort(r, pod, port) })
	switch {
	case i >= 0 && (hasOtherPorts || podspec.LacksProbe(pod)):
		return AwaitedPort{Number: missing[i], Wait: portRecheckInterval}
	case hasOtherPorts:
		return AwaitedPort{}
	}
	if wait := portDeadline(r, pod, open).Sub(now); wait > 0 {
		return AwaitedPort{Number: missing[0], Wait: wait}
	}
	return AwaitedPort{}
}

// portDeadline returns when a ready Pod with some open ports is no longer expected to open more.
func portDeadline(r state.Reader, pod *corev1.Pod, open []int32) time.Time {
	readySince := podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time
	_, changedAt, _ := listening.Of(pod)
	_, workload := tables.Owners(r, pod)
	switch {
	case !podspec.LacksProbe(pod):
		return readySince.Add(probedPortTimeout)
	case len(open) > 0 || workload == nil:
		return changedAt.Add(nextPortTimeout)
	}
	return readySince.Add(min(maxFirstPortTimeout, tables.DeadlineOf(r, workload)/2))
}

// isTargetPort reports whether a Service sends TCP connections to a port of a Pod.
func isTargetPort(r state.Reader, pod *corev1.Pod, port int32) bool {
	leadsThere := func(p corev1.ServicePort) bool {
		target, exists := podspec.TargetPort(pod, &p)
		return exists && target == port && p.Protocol == corev1.ProtocolTCP
	}
	for svc := range state.List[*corev1.Service](r, pod.Namespace) {
		selector := labels.SelectorFromValidatedSet(svc.Spec.Selector)
		isSelected := !selector.Empty() && selector.Matches(labels.Set(pod.Labels))
		if isSelected && !retention.IsRetained(svc) && slices.ContainsFunc(svc.Spec.Ports, leadsThere) {
			return true
		}
	}
	return false
}
