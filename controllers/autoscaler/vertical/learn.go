package vertical

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// largeCluster is the number of Pods above which usage is sampled only every minute. A sample visits every Pod.
	largeCluster = 10_000
	// killMaxAge is how long an OOM kill is news. A Pod's status shows its last kill for as long as the Pod exists.
	killMaxAge = time.Hour
)

// measured is what the leader knows about a workload, or about a Pod that has none.
type measured struct {
	object.WorkloadUsage
	// sameSizeSince is a time since which no Pod was resized in place, as far as this leader knows.
	sameSizeSince time.Time
}

// learner collects the usage history of all workloads.
type learner struct {
	reports   *usage.Table
	workloads map[usage.Subject]*measured
	began     time.Time
	cursor    usage.Cursor
	sampledAt time.Time
}

// newLearner returns a learner that continues from the stored checkpoints.
func newLearner(r state.Reader, reports *usage.Table, now time.Time) *learner {
	l := &learner{reports: reports, workloads: map[usage.Subject]*measured{}, began: now}
	for c := range state.List[*object.UsageCheckpoint](r, "") {
		subject := usage.Subject{Kind: c.Spec.Kind, Namespace: c.Namespace, Name: c.Spec.Name}
		l.workloads[subject] = &measured{WorkloadUsage: *c.Spec.DeepCopy(), sameSizeSince: now}
	}
	return l
}

func (l *learner) of(workload object.Object) *measured {
	kind := object.KindOf(workload).Kind
	subject := usage.Subject{Kind: kind, Namespace: workload.GetNamespace(), Name: workload.GetName()}
	if l.workloads[subject] == nil {
		l.workloads[subject] = &measured{sameSizeSince: l.began}
		l.workloads[subject].Kind, l.workloads[subject].Name = kind, subject.Name
	}
	return l.workloads[subject]
}

// sampleIfDue adds the newest reports to the histories, and publishes what each container needs.
func (l *learner) sampleIfDue(r state.Reader, now time.Time) {
	period := usage.ReportInterval
	if state.Len[*corev1.Pod](r) > largeCluster {
		period = time.Minute
	}
	if now.Sub(l.sampledAt) < period-syncPeriod/2 { // calls are syncPeriod apart, but not exactly
		return
	}
	var reports []*usage.Report
	reports, l.cursor, _ = l.reports.Since(l.cursor)
	if len(reports) > 0 {
		l.sampledAt = now
		l.sample(r, reports, period, now)
		l.prune(r)
		l.reports.PutNeeds(l.needs())
	}
}

// sample counts each report for a period. A report counts only for the Pods that are bound to its node.
func (l *learner) sample(r state.Reader, reports []*usage.Report, period time.Duration, now time.Time) {
	owners, sampled := ownerCache{}, map[*history]bool{}
	for _, report := range reports {
		for pod := range state.ListBy(r, tables.PodsByNode, report.Node) {
			workload := owners.workloadOf(r, pod)
			if workload == nil {
				continue
			}
			m := l.of(workload)
			for _, c := range report.Pod(string(pod.UID)) {
				if !hasContainer(pod, c.Name) {
					continue
				}
				h := historyOf(&m.WorkloadUsage, c.Name)
				h.advance(now)
				h.addCPU(c.Millicores, period)
				h.addMemory(c.Memory)
				sampled[h] = true
			}
			m.addKills(r, workload, pod, now)
		}
	}
	for h := range sampled {
		h.Seconds += int64(period / time.Second)
	}
}

func hasContainer(pod *corev1.Pod, name string) bool {
	for c := range podspec.Containers(&pod.Spec) {
		if c.Name == name {
			return true
		}
	}
	return false
}

// ownerCache holds top-level workloads by the UID of a Pod's controller.
type ownerCache map[types.UID]object.Object

// workloadOf returns the top-level workload of a Pod, or the Pod itself if it stands alone. It returns nil if the
// workload is gone, or has not adopted the Pod yet.
func (c ownerCache) workloadOf(r state.Reader, pod *corev1.Pod) object.Object {
	owner := metav1.GetControllerOfNoCopy(pod)
	switch {
	case owner == nil && pod.GenerateName == "":
		return pod
	case owner == nil:
		return nil
	case c[owner.UID] == nil:
		_, c[owner.UID] = tables.Owners(r, pod)
	}
	return c[owner.UID]
}

// addKills records the recent OOM kills of a Pod's containers.
func (m *measured) addKills(r state.Reader, workload object.Object, pod *corev1.Pod, now time.Time) {
	for i := range pod.Status.ContainerStatuses {
		status := &pod.Status.ContainerStatuses[i]
		kill := lastKill(status)
		j := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == status.Name })
		if kill == nil || j < 0 || now.Sub(kill.FinishedAt.Time) > killMaxAge {
			continue
		}
		// The status has the size of the newest instance. If that is not the killed one, it may be larger already.
		if status.State.Running != nil && kill.FinishedAt.Time.Before(m.sameSizeSince) {
			continue
		}
		size := pod.Spec.Containers[j].Resources
		if status.Resources != nil {
			size = *status.Resources
		}
		var policy vpaapi.ContainerResourcePolicy
		if a := anyAutoscalerOf(r, workload); a != nil {
			policy = a.PolicyFor(status.Name)
		}
		h := historyOf(&m.WorkloadUsage, status.Name)
		h.advance(now)
		h.addKill(size, policy)
	}
}

// anyAutoscalerOf is like admission.AutoscalerOf, but falls back to an autoscaler that only recommends.
func anyAutoscalerOf(r state.Reader, workload object.Object) *vpaapi.VerticalPodAutoscaler {
	if a := admission.AutoscalerOf(r, workload); a != nil {
		return a
	}
	for a := range state.List[*vpaapi.VerticalPodAutoscaler](r, workload.GetNamespace()) {
		if target := targetOf(r, a); target != nil && target.GetUID() == workload.GetUID() {
			return a
		}
	}
	return nil
}

// lastKill returns how a container last exited, if it ran out of memory. Otherwise it returns nil.
func lastKill(status *corev1.ContainerStatus) *corev1.ContainerStateTerminated {
	last := status.State.Terminated
	if last == nil {
		last = status.LastTerminationState.Terminated
	}
	if last == nil || last.Reason != "OOMKilled" {
		return nil
	}
	return last
}

// prune forgets the workloads and containers that are no longer declared.
func (l *learner) prune(r state.Reader) {
	kinds := map[string]object.Kind{}
	for _, kind := range append(object.Workloads(), object.KindFor[*corev1.Pod]()) {
		kinds[kind.Kind] = kind
	}
	for subject, m := range l.workloads {
		key := state.Key{Namespace: subject.Namespace, Name: subject.Name}
		workload, ok := state.GetKind(r, kinds[subject.Kind], key)
		if !ok {
			delete(l.workloads, subject)
			continue
		}
		spec, _ := object.PodSpec(workload)
		maps.DeleteFunc(m.Containers, func(name string, _ *object.ContainerUsage) bool {
			return len(object.MeasuredContainers(spec, name)) == 0
		})
	}
}

// needs returns the target of each container, without the bounds and the minimum of an autoscaler.
func (l *learner) needs() (all []usage.Need) {
	for subject, m := range l.workloads {
		for name, c := range m.Containers {
			h := (*history)(c)
			cpu := cpuScale.quantity(h.estimate(cpuScale, targetPercentile))
			memory := memoryScale.quantity(h.estimate(memoryScale, targetPercentile))
			if need := (usage.Amount{Millicores: cpu.MilliValue(), Memory: memory.Value()}); need != (usage.Amount{}) {
				all = append(all, usage.Need{Subject: subject, Container: name, Amount: need, Seconds: h.Seconds})
			}
		}
	}
	return all
}
