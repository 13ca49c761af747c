package endpoints

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// outlook is what nodes need to know about a Service in order to hide the replacement of its Pods.
type outlook struct {
	isDown      bool
	starting    map[string]bool // by address
	paused      map[string]bool // by address
	standby     map[string]bool // by address
	replacement traffic.Replacement
}

func outlookOf(r state.Reader, svc *corev1.Service, pods []*corev1.Pod) outlook {
	if dockeropts.HasServiceNames(svc) {
		return outlook{starting: startingAddresses(pods), paused: pausedAddresses(pods)}
	}
	if isDown(r, svc, pods) {
		return outlook{isDown: true}
	}
	return outlook{starting: notListening(svc, pods), paused: pausedAddresses(pods)}
}

// annotations returns those of a slice with some of the Service's endpoints, or nil.
func (o outlook) annotations(endpoints []discoveryv1.Endpoint) map[string]string {
	all := map[string]string{
		traffic.StartingAnnotation:    listAddresses(endpoints, o.starting),
		traffic.PausedAnnotation:      listAddresses(endpoints, o.paused),
		traffic.StandbyAnnotation:     listAddresses(endpoints, o.standby),
		traffic.ReplacementAnnotation: o.replacement.String(),
	}
	if o.isDown {
		all[traffic.DownAnnotation] = "true"
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	if len(all) == 0 {
		return nil
	}
	return all
}

// listAddresses lists the endpoints that are in a set.
func listAddresses(endpoints []discoveryv1.Endpoint, set map[string]bool) string {
	var listed []string
	for _, e := range endpoints {
		if set[e.Addresses[0]] {
			listed = append(listed, e.Addresses[0])
		}
	}
	return strings.Join(listed, " ")
}

func pausedAddresses(pods []*corev1.Pod) map[string]bool {
	paused := map[string]bool{}
	for _, pod := range pods {
		if isPaused(pod) {
			paused[pod.Status.PodIP] = true
		}
	}
	return paused
}

func isPaused(pod *corev1.Pod) bool {
	return podstatus.PodCondition(pod, corev1.PodReady).Reason == provision.StoppedForCopy
}

// startingAddresses returns the Pods that are not ready, or that listen on nothing although another one does. A single
// Pod never counts, since its clients have no other.
func startingAddresses(pods []*corev1.Pod) map[string]bool {
	if len(pods) < 2 {
		return nil
	}
	listens := func(pod *corev1.Pod) bool {
		ports, _ := listening.ReachablePorts(pod)
		return len(ports) > 0
	}
	isServer := slices.ContainsFunc(pods, listens)
	starting := map[string]bool{}
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && (!isReady(pod) || isServer && !listens(pod)) {
			starting[pod.Status.PodIP] = true
		}
	}
	return starting
}

// notListening returns the Pods without a probe that listen on none of a Service's ports, although another Pod does.
func notListening(svc *corev1.Service, pods []*corev1.Pod) map[string]bool {
	starting := map[string]bool{}
	if !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return serves(svc, pod) }) {
		return starting
	}
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && podspec.LacksProbe(pod) && !serves(svc, pod) {
			starting[pod.Status.PodIP] = true
		}
	}
	return starting
}

// isDown reports whether no Pod serves, and waiting would not help.
func isDown(r state.Reader, svc *corev1.Service, pods []*corev1.Pod) bool {
	isServed := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return serves(svc, pod) })
	return !isServed && getsNoSuccessor(r, svc, pods)
}

// getsNoSuccessor reports whether a Pod is stopping and none follows it, or the successor belongs to a commit that has
// failed.
func getsNoSuccessor(r state.Reader, svc *corev1.Service, pods []*corev1.Pod) bool {
	if len(pods) == 0 {
		return false
	}
	if i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.DeletionTimestamp != nil }); i >= 0 {
		return !isRecreated(r, pods[i]) && len(selectedTemplates(r, svc)) == 0
	}
	failed := tables.FailedRevision(r, svc.Namespace)
	isNewer := func(pod *corev1.Pod) bool { return pod.CreationTimestamp.After(failed.Status.EndedAt.Time) }
	return failed != nil && !slices.ContainsFunc(pods, isNewer)
}

// serves reports whether a Pod is ready, and may listen on one of the Service's ports.
func serves(svc *corev1.Service, pod *corev1.Pod) bool {
	if !isReady(pod) {
		return false
	}
	open, known := listening.ReachablePorts(pod)
	isOpen := func(p corev1.ServicePort) bool {
		target, _ := podspec.TargetPort(pod, &p)
		return p.Protocol != corev1.ProtocolTCP || slices.Contains(open, target)
	}
	return !known || len(svc.Spec.Ports) == 0 || slices.ContainsFunc(svc.Spec.Ports, isOpen)
}

// isRecreated reports whether a Pod is declared, or belongs to a workload that wants Pods.
func isRecreated(r state.Reader, pod *corev1.Pod) bool {
	_, workload := tables.Owners(r, pod)
	return workload != nil && wantsPods(workload) || tables.IsDeclared(r, pod)
}

// selectedTemplates returns a Pod for each workload that wants Pods which a Service selects.
func selectedTemplates(r state.Reader, svc *corev1.Service) (pods []*corev1.Pod) {
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, svc.Namespace) {
			template := kind.Workload.Template(workload)
			next := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
			if len(workload.GetOwnerReferences()) == 0 && selects(svc, next) && wantsPods(workload) {
				pods = append(pods, next)
			}
		}
	}
	return pods
}

func wantsPods(workload object.Object) bool {
	rollout := object.KindOf(workload).Workload.Rollout(workload)
	return object.SubjectOf(workload).IsLongRunning() && rollout.Desired > 0
}

// servicesForRevision adds the Services that a commit has affected, and those that await a Pod, once it has failed.
func servicesForRevision(r state.Reader, rev *object.Revision, add func(state.Key)) {
	if rev.Status.Phase != object.RevisionFailed {
		return
	}
	for s := range state.List[*discoveryv1.EndpointSlice](r, "") {
		if key, ok := serviceForSlice(s); ok && s.Annotations[traffic.ReplacementAnnotation] != "" {
			add(key)
		}
	}
	for _, e := range rev.Baseline().Expected {
		if e.Kind == "Service" {
			add(state.Key{Namespace: e.Namespace, Name: e.Name})
		}
	}
}
