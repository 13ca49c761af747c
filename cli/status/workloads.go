package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

func nodeSummary(nodes []*corev1.Node, pods []*corev1.Pod) NodeSummary {
	s := NodeSummary{Total: len(nodes)}
	for _, n := range nodes {
		if symptom := health.NodeSymptom(n); symptom != nil {
			s.NotReady = append(s.NotReady, NodeIssue{n.Name, reasonOf(symptom), symptom.Reason})
		}
		if object.NodeReady(n) {
			s.Ready++
		}
		s.CPU.Allocatable += n.Status.Allocatable.Cpu().MilliValue()
		s.Memory.Allocatable += n.Status.Allocatable.Memory().Value()
		s.Pods.Allocatable += n.Status.Allocatable.Pods().Value()
	}
	for _, p := range pods {
		if p.Spec.NodeName == "" || podstatus.PodFinished(p) {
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
		if p.DeletionTimestamp != nil || object.IsJobPod(p) && podstatus.PodFinished(p) {
			continue
		}
		s.Total++
		if podstatus.PodReady(p) {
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
	owned := lookup.PodsByWorkload(in.workloads, in.pods, object.IsUpToDate) // other Pods are about to be replaced
	all := []Workload{}
	for _, obj := range in.workloads {
		if metav1.GetControllerOf(obj) != nil {
			continue
		}
		rollout := object.KindOf(obj).Workload.Rollout(obj)
		why := health.UnreadyWorkload(&rollout, owned[obj.GetUID()])
		if why == nil {
			continue
		}
		w := in.workloadOf(obj, why)
		w.Ready, w.Updated, w.Desired = rollout.Ready, rollout.Updated, rollout.Desired
		w.Compose = composeview.PartOf(obj)
		if w.Updated != nil {
			w.Old = rollout.Pods - *w.Updated
		}
		all = append(all, w)
	}
	for _, p := range in.pods {
		if metav1.GetControllerOf(p) != nil {
			continue
		}
		if why := health.UnreadyPod(p); why != nil {
			all = append(all, in.workloadOf(p, why))
		}
	}
	slices.SortFunc(all, func(a, b Workload) int { return a.ref().Compare(b.ref()) })
	return all
}

// workloadOf adds what a container or a probe wrote to the reason. The texts of package health never contain that.
func (in *statusInput) workloadOf(obj object.Object, why *health.Unready) Workload {
	w := Workload{
		Kind:      object.KindOf(obj).Kind,
		Namespace: obj.GetNamespace(),
		Name:      obj.GetName(),
		Desired:   1,
		Reason:    output.OneLine(why.Text),
		why:       why,
	}
	if why.Pod == nil {
		return w
	}
	w.Pod, w.output = why.Pod.Name, output.OneLine(podproblem.DiagnosePod(why.Pod).Output)
	if why.FailsProbe {
		w.output = in.probeMessage(why.Pod)
	}
	if w.output != "" {
		w.Reason += ": " + w.output
	}
	return w
}

func (p *printer) notReady(all []Workload) {
	notReady, notUpdated := splitNotReady(all)
	p.workloads("Not ready", notReady)
	p.workloads("Not updated", notUpdated)
}

func (p *printer) workloads(heading string, workloads []Workload) {
	if len(workloads) == 0 {
		return
	}
	p.heading(heading)
	var rows [][]output.Cell
	for _, w := range workloads[:min(shownNotReady, len(workloads))] {
		name := strings.ToLower(w.Kind) + "/" + w.Name
		if w.Compose != nil {
			name = w.Compose.Kind + " " + w.Compose.Name
		}
		rows = append(rows, []output.Cell{
			output.Plain(w.Namespace),
			output.Plain(name),
			output.Yellow.Cell(progressText(w)),
			output.Plain(w.Reason),
		})
	}
	for i, line := range output.GridLines(p.w, "  ", rows, output.WrapCell) {
		p.line(line)
		for _, logged := range workloads[i].LogTail {
			p.line(output.Faint.Paint(p.w, "      │ "+logged))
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

const (
	maxWarnings = 5
	// Older warnings say little about the present state.
	warningAge = time.Hour
)

// latestWarnings returns the warnings that may still matter, newest first.
func (in *statusInput) latestWarnings(now time.Time) []EventSummary {
	recent := []EventSummary{}
	pods := podsByName(in.pods)
	for _, e := range in.events {
		if len(recent) == maxWarnings {
			break
		}
		if e.Type != corev1.EventTypeWarning || now.Sub(output.EventTime(e)) > warningAge || isOutdated(e, pods) {
			continue
		}
		pod := pods[types.NamespacedName{Namespace: e.Namespace, Name: e.InvolvedObject.Name}]
		var reader wording.Reader
		if pod != nil {
			reader = wording.For(pod)
		}
		recent = append(recent, EventSummary{
			Time:      metav1.NewTime(output.EventTime(e)),
			Count:     max(e.Count, 1),
			Namespace: e.Namespace,
			Object:    output.EventObject(e),
			Reason:    output.OneLine(e.Reason),
			Message:   output.OneLine(reader.Event(e.Reason, e.Message)),
			subject:   wording.EventSubject(e),
		})
	}
	return recent
}

func podsByName(pods []*corev1.Pod) map[types.NamespacedName]*corev1.Pod {
	byName := map[types.NamespacedName]*corev1.Pod{}
	for _, p := range pods {
		byName[types.NamespacedName{Namespace: p.Namespace, Name: p.Name}] = p
	}
	return byName
}

// isOutdated reports whether the event is about a deleted Pod, or about a failed probe of a Pod that is Ready now.
func isOutdated(e *corev1.Event, pods map[types.NamespacedName]*corev1.Pod) bool {
	if e.InvolvedObject.Kind != "Pod" {
		return false
	}
	pod, ok := pods[types.NamespacedName{Namespace: e.Namespace, Name: e.InvolvedObject.Name}]
	if !ok || e.InvolvedObject.UID != "" && e.InvolvedObject.UID != pod.UID {
		return true
	}
	return e.Reason == reasonUnhealthy && podstatus.PodReady(pod)
}

// reasonUnhealthy is the Event reason that agents use for failed probes.
const reasonUnhealthy = "Unhealthy"

// probeMessage returns the message of the Pod's last failed probe, or "" if none has failed.
func (in *statusInput) probeMessage(pod *corev1.Pod) string {
	pods := podsByName([]*corev1.Pod{pod})
	for _, e := range in.events {
		if e.Reason == reasonUnhealthy && e.InvolvedObject.Kind == "Pod" && !isOutdated(e, pods) {
			return output.OneLine(wording.For(pod).Event(e.Reason, e.Message))
		}
	}
	return ""
}
