package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

func nodeSummary(nodes []*corev1.Node, pods []*corev1.Pod) NodeSummary {
	s := NodeSummary{Total: len(nodes)}
	for _, n := range nodes {
		if symptom := health.NodeSymptom(n); symptom != nil {
			s.NotReady = append(s.NotReady, NodeIssue{n.Name, reasonOf(symptom)})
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

func podSummary(pods []*corev1.Pod) PodSummary {
	s := PodSummary{Phases: map[string]int{}}
	for _, p := range pods {
		s.Phases[podPhase(p)]++
		if p.DeletionTimestamp != nil || object.IsJobPod(p) && object.PodFinished(p) {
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
func (in *statusInput) notReady() []Workload {
	owned := in.podsByOwner()
	all := []Workload{}
	for _, obj := range in.workloads {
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
			Desired:   rollout.Desired,
			Compose:   composeview.PartOf(obj),
		}
		outdated := false
		if w.Updated != nil {
			w.Old = rollout.Pods - *w.Updated
			outdated = *w.Updated < w.Desired || w.Old > 0 || !rollout.Observed
		}
		if w.Ready < w.Desired || outdated || rollout.Failed != "" {
			reason := oneLine(cmp.Or(rollout.Message, rollout.Failed))
			all = append(all, in.withReason(w, owned[obj.GetUID()], reason))
		}
	}
	for _, p := range in.pods {
		if metav1.GetControllerOf(p) == nil && object.DiagnosePod(p).Severity > object.Healthy {
			w := Workload{
				Kind:      "Pod",
				Namespace: p.Namespace,
				Name:      p.Name,
				Desired:   1,
			}
			all = append(all, in.withReason(w, []*corev1.Pod{p}, ""))
		}
	}
	slices.SortFunc(all, func(a, b Workload) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// podsByOwner returns the Pods of each workload, keyed by the workload's UID. It omits Pods with an outdated template,
// because they are about to be replaced.
func (in *statusInput) podsByOwner() map[types.UID][]*corev1.Pod {
	byUID := map[types.UID]object.Object{}
	for _, w := range in.workloads {
		byUID[w.GetUID()] = w
	}
	found := map[types.UID][]*corev1.Pod{}
	for _, p := range in.pods {
		controller, top := object.Owners(p, func(ref *metav1.OwnerReference) object.Object { return byUID[ref.UID] })
		if top != nil && object.IsUpToDate(top, controller, p) {
			found[top.GetUID()] = append(found[top.GetUID()], p)
		}
	}
	return found
}

// withReason sets w.Reason from the Pod with the most serious problem. If no Pod has a problem, it uses workloadReason.
func (in *statusInput) withReason(w Workload, pods []*corev1.Pod, workloadReason string) Workload {
	w.Reason = workloadReason
	worst, worstPod := object.Healthy, (*corev1.Pod)(nil)
	for _, p := range pods {
		if reason, severity := podProblem(p); severity > worst {
			worst = severity
			w.Reason = reason
			w.Pod = p.Name
			worstPod = p
		}
	}
	if worstPod != nil {
		w.crashedContainer = crashedContainer(worstPod)
		w.output = oneLine(object.DiagnosePod(worstPod).Output)
		w.mayStillRun = object.PodCondition(worstPod, object.MayStillRun).Status == corev1.ConditionTrue
	}
	if worst == object.NotReady {
		if message := in.probeMessage(worstPod); message != "" {
			w.Reason += ": " + message
			w.output = message
		}
	}
	if w.Reason == "" {
		w.Reason = "waiting"
	}
	return w
}

// podProblem says why the Pod is not ready and how serious that is.
func podProblem(p *corev1.Pod) (string, object.Severity) {
	problem := object.DiagnosePod(p)
	reason := oneLine(problem.SummaryWithOutput())
	switch {
	case problem.Severity == object.Starting:
		return "starting", problem.Severity
	case problem.Severity == object.NotReady:
		return "running, not ready", problem.Severity
	case problem.Severity == object.Unscheduled:
		return oneLine(cmp.Or(problem.Message, problem.Reason)), problem.Severity
	case problem.Severity == object.Broken && p.Status.Phase == corev1.PodFailed:
		return oneLine(cmp.Or(p.Status.Message, p.Status.Reason, "failed")), problem.Severity
	case problem.Restarts > 0:
		restarts := plural(int(problem.Restarts), "restart")
		return wording.For(p).Sprintf("%s: %s, %s", wording.CrashLoop, reason, restarts), problem.Severity
	}
	return reason, problem.Severity
}

func (p *statusPrinter) notReady(workloads []Workload) {
	if len(workloads) == 0 {
		return
	}
	p.heading("Not ready")
	var rows [][]cell
	for _, w := range workloads[:min(shownNotReady, len(workloads))] {
		reason := w.Reason
		if w.Pod != "" && w.Pod != w.Name {
			reason = w.Pod + ": " + reason
		}
		name := strings.ToLower(w.Kind) + "/" + w.Name
		if w.Compose != nil {
			name = w.Compose.Kind + " " + w.Compose.Name
		}
		rows = append(rows, []cell{
			{w.Namespace, ""},
			{name, ""},
			{progressText(w), yellow},
			{reason, ""},
		})
	}
	for i, line := range gridLines(p.w, "  ", rows, wrapCell) {
		p.line(line)
		for _, logged := range workloads[i].LogTail {
			p.line(faint.paint(p.w, "      │ "+logged))
		}
	}
	if remaining := len(workloads) - shownNotReady; remaining > 0 {
		p.line(fmt.Sprintf("  … and %d more", remaining))
	}
}

// progressText describes what the workload is waiting for. It counts ready Pods until enough are ready, then updated
// Pods until enough are updated, then the old Pods that remain.
func progressText(w Workload) string {
	switch {
	case w.Ready >= w.Desired && w.Updated != nil && *w.Updated < w.Desired:
		return fmt.Sprintf("%d of %d updated", *w.Updated, w.Desired)
	case w.Ready >= w.Desired && w.Old > 0:
		return fmt.Sprintf("%d to replace", w.Old)
	}
	return fmt.Sprintf("%d of %d", w.Ready, w.Desired)
}
