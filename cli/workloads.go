package cli

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/object"
)

func nodeSummary(nodes []*corev1.Node, pods []*corev1.Pod) NodeSummary {
	s := NodeSummary{Total: len(nodes)}
	for _, n := range nodes {
		why := nodeIssue(n)
		if why != "" {
			s.NotReady = append(s.NotReady, NodeIssue{n.Name, why})
		}
		if object.NodeReady(n) {
			s.Ready++
		}
		s.CPU.Allocatable += n.Status.Allocatable.Cpu().MilliValue()
		s.Memory.Allocatable += n.Status.Allocatable.Memory().Value()
		s.Pods.Allocatable += n.Status.Allocatable.Pods().Value()
	}
	for _, p := range pods {
		if p.Spec.NodeName == "" || object.PodFinished(p) {
			continue
		}
		requests := resource.PodRequests(p, resource.PodResourcesOptions{})
		s.CPU.Requested += requests.Cpu().MilliValue()
		s.Memory.Requested += requests.Memory().Value()
		s.Pods.Requested++
	}
	return s
}

// conditionEngine is the node condition that says whether the container engine responds.
const conditionEngine = "EngineResponsive"

// nodeIssue says what is wrong with the node, "" if nothing is.
func nodeIssue(n *corev1.Node) string {
	for _, cond := range n.Status.Conditions {
		if cond.Type == corev1.NodeReady && cond.Status != corev1.ConditionTrue {
			return oneLine(cmp.Or(cond.Message, cond.Reason, "not ready"))
		}
	}
	for _, cond := range n.Status.Conditions {
		if cond.Type == conditionEngine && cond.Status != corev1.ConditionTrue {
			return "its container engine does not answer: " + oneLine(cmp.Or(cond.Message, cond.Reason))
		}
	}
	for _, cond := range n.Status.Conditions {
		if cond.Type == corev1.NodeNetworkUnavailable && cond.Status == corev1.ConditionTrue {
			return oneLine(cmp.Or(cond.Message, cond.Reason))
		}
	}
	switch {
	case !object.NodeReady(n):
		return "has not reported yet"
	case n.Spec.Unschedulable:
		return "takes no new Pods (unschedulable)"
	}
	return ""
}

func podSummary(pods []*corev1.Pod) PodSummary {
	s := PodSummary{Phases: map[string]int{}}
	for _, p := range pods {
		s.Phases[podPhase(p)]++
		if p.DeletionTimestamp != nil || object.OfJob(p) && object.PodFinished(p) {
			continue
		}
		s.Total++
		if object.PodReady(p) {
			s.Ready++
		}
	}
	return s
}

func podPhase(p *corev1.Pod) string {
	if p.DeletionTimestamp != nil {
		return "Terminating"
	}
	return string(cmp.Or(p.Status.Phase, corev1.PodPending))
}

// notReady lists the top-level workloads that are not completely ready, by namespace, kind and name. Pods that are
// being deleted do not count.
func (f *facts) notReady() []Workload {
	owned := f.podsByOwner()
	all := []Workload{}
	for _, obj := range f.workloads {
		if metav1.GetControllerOf(obj) != nil {
			continue
		}
		kind := object.KindOf(obj)
		rollout := kind.Workload.Rollout(obj)
		w := Workload{
			Kind:      kind.Kind,
			Namespace: obj.GetNamespace(),
			Name:      obj.GetName(),
			Ready:     rollout.Ready,
			Updated:   rollout.Updated,
			Desired:   rollout.Wanted,
		}
		outdated := false
		if w.Updated != nil {
			w.Old = rollout.Pods - *w.Updated
			outdated = *w.Updated < w.Desired || w.Old > 0 || !rollout.Observed
		}
		if w.Ready < w.Desired || outdated || rollout.Failed != "" {
			all = append(all, f.explain(w, owned[obj.GetUID()], oneLine(cmp.Or(rollout.Message, rollout.Failed))))
		}
	}
	for _, p := range f.pods {
		if metav1.GetControllerOf(p) == nil && object.PodTrouble(p).Severity > object.Fine {
			w := Workload{
				Kind:      "Pod",
				Namespace: p.Namespace,
				Name:      p.Name,
				Desired:   1,
			}
			all = append(all, f.explain(w, []*corev1.Pod{p}, ""))
		}
	}
	slices.SortFunc(all, func(a, b Workload) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// podsByOwner returns the Pods of each workload by its uid. It leaves out Pods of earlier templates, because their
// problems end when they are replaced.
func (f *facts) podsByOwner() map[types.UID][]*corev1.Pod {
	byUID := map[types.UID]object.Object{}
	for _, w := range f.workloads {
		byUID[w.GetUID()] = w
	}
	found := map[types.UID][]*corev1.Pod{}
	for _, p := range f.pods {
		maker, top := object.Owners(p, func(ref *metav1.OwnerReference) object.Object { return byUID[ref.UID] })
		if top != nil && object.IsNewest(top, maker, p) {
			found[top.GetUID()] = append(found[top.GetUID()], p)
		}
	}
	return found
}

// explain sets the reason to that of the Pod with the most serious problem, or to what the workload itself reports.
func (f *facts) explain(w Workload, pods []*corev1.Pod, own string) Workload {
	w.Reason = own
	worst, about := object.Fine, (*corev1.Pod)(nil)
	for _, p := range pods {
		if why, severity := podTrouble(p); severity > worst {
			worst = severity
			w.Reason = why
			w.Pod = p.Name
			about = p
		}
	}
	if about != nil {
		w.ended = endedContainer(about)
	}
	if worst == object.NotReady {
		if said := f.probeMessage(about); said != "" {
			w.Reason += ": " + said
		}
	}
	if w.Reason == "" {
		w.Reason = "waiting"
	}
	return w
}

// podTrouble says why the Pod is not ready and how serious that is.
func podTrouble(p *corev1.Pod) (string, object.Severity) {
	trouble := object.PodTrouble(p)
	why := oneLine(trouble.Why())
	switch {
	case trouble.Severity == object.Starting:
		return "starting", trouble.Severity
	case trouble.Severity == object.NotReady:
		return "running, not ready", trouble.Severity
	case trouble.Severity == object.Unscheduled:
		return oneLine(cmp.Or(trouble.Message, trouble.Reason)), trouble.Severity
	case trouble.Severity == object.Broken && p.Status.Phase == corev1.PodFailed:
		return oneLine(cmp.Or(p.Status.Message, p.Status.Reason, "failed")), trouble.Severity
	case trouble.Restarts > 0:
		restarts := plural(int(trouble.Restarts), "restart")
		return fmt.Sprintf("%s: %s, %s", object.CrashLoop, why, restarts), trouble.Severity
	}
	return why, trouble.Severity
}
