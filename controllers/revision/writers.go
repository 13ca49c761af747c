package revision

import (
	"cmp"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/oneoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxWritersPerWorkload limits a revision's status. A workload with more Pods that write counts as having written.
const maxWritersPerWorkload = 5

// writers returns the Pods in which a new image may have written to lasting data. The revision records them, because
// the successor of a Pod cannot tell what that Pod has written.
func (c *collector) writers() (all []object.RevisionPod) {
	if !c.CanRollBack || tables.Level(c) < object.SafeguardsLevel {
		return nil
	}
	for _, e := range c.Expected {
		if e.Part == "" {
			all = append(all, c.writersOf(e.Subject)...)
		}
	}
	return all
}

func (c *collector) writersOf(subject object.Subject) []object.RevisionPod {
	workload := objectOf(c, subject)
	var pods []*corev1.Pod
	if mayKeepData(workload) {
		pods = podsOf(c, workload)
	}
	found := vanishedWriters(c.rev.Status.Writers, subject, pods)
	if !slices.ContainsFunc(pods, mayHaveWritten) || !slices.ContainsFunc(pods, keepsData) {
		return found // this spares decoding the declarations
	}
	lastGood, ok := state.Get[*object.LastGood](c, tables.SourceKey(object.KindOf(workload), state.KeyOf(workload)))
	if !ok {
		return found
	}
	if v := newReversal(c, lastGood, map[string]bool{}); v != nil {
		slices.SortFunc(v.pods, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
		for _, pod := range v.pods {
			// Only other workloads show whether the tag of a Job has moved.
			if v.isWriter(pod) || object.IsJobPod(pod) && mayHaveWritten(pod) {
				found = append(found, object.RevisionPod{Workload: subject, UID: pod.UID})
			}
		}
	}
	if len(found) > maxWritersPerWorkload {
		return []object.RevisionPod{{Workload: subject}} // no Pod has the empty UID
	}
	return found
}

// recordedWriters returns the writers of the revision, and of the others that were active since its fallback.
func (c *collector) recordedWriters() (all []object.RevisionPod) {
	fallback, ok := state.Get[*object.Revision](c, state.Key{Name: c.rev.Status.Fallback})
	for rev := range state.List[*object.Revision](c, "") {
		isSince := ok && rev.Status.Fallback == fallback.Name && rev.Spec.Sequence > fallback.Spec.Sequence
		isUndoneToo := c.rev.Status.Rollback != nil && c.rev.Status.Rollback.Undoes == rev.Name
		isOther := rev.Name != c.rev.Name && !rev.Status.RolledBack
		if !isOther || !isSince && !isUndoneToo {
			continue
		}
		all = append(all, rev.Status.Writers...)
		if tables.Level(c) < object.SafeguardsLevel { // it has recorded none
			for _, e := range rev.Baseline().Expected {
				all = append(all, object.RevisionPod{Workload: e.Subject})
			}
		}
	}
	return append(all, c.rev.Status.Writers...)
}

// vanishedWriters returns the recorded writers of a workload that are not among its Pods.
func vanishedWriters(
	recorded []object.RevisionPod, workload object.Subject, pods []*corev1.Pod,
) (gone []object.RevisionPod) {
	for _, writer := range recorded {
		exists := func(pod *corev1.Pod) bool { return pod.UID == writer.UID }
		if writer.Workload == workload && !slices.ContainsFunc(pods, exists) {
			gone = append(gone, writer)
		}
	}
	return gone
}

// podsOf returns the Pods of all templates of a workload, which may be nil. For a declared Pod it returns that Pod.
func podsOf(r state.Reader, workload object.Object) (pods []*corev1.Pod) {
	switch w := workload.(type) {
	case nil:
		return nil
	case *corev1.Pod:
		return []*corev1.Pod{w}
	case *batchv1.Job: // The Job that it has replaced may still be running.
		pods = slices.Collect(state.ListBy(r, tables.UnfinishedJobPods, state.KeyOf(w).String()))
	}
	earlier := len(pods)
	for pod := range tables.PodsOf(r, workload) {
		if !slices.ContainsFunc(pods[:earlier], func(other *corev1.Pod) bool { return other.UID == pod.UID }) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// mayKeepData reports whether an object's Pods may have lasting data. It spares reading the Pods of the others.
func mayKeepData(obj object.Object) bool {
	template := templateOf(obj)
	return template != nil && (hasVolumes(&template.Spec) || len(lasting.Claims(template)) > 0)
}

func keepsData(pod *corev1.Pod) bool { return hasVolumes(&pod.Spec) || lasting.IsReported(&pod.Status) }

func hasVolumes(spec *corev1.PodSpec) bool {
	for c := range podspec.Containers(spec) {
		if len(lasting.Volumes(spec, c)) > 0 {
			return true
		}
	}
	return false
}

// isWriter reports whether a container of a Pod has been started from a new image, and may have written since.
func (v *reversal) isWriter(pod *corev1.Pod) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	for c := range podspec.Containers(&pod.Spec) {
		hasStarted := func(s corev1.ContainerStatus) bool { return s.Name == c.Name && hasRun(s) }
		if v.hasNewImage(c) && slices.ContainsFunc(statuses, hasStarted) {
			return keepsData(pod) && mayHaveWritten(pod)
		}
	}
	return false
}

// mayHaveWritten reports whether a Pod has run, and its node has not found its volumes unchanged.
func mayHaveWritten(pod *corev1.Pod) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	isUnchanged := podstatus.PodCondition(pod, lasting.Written).Status == corev1.ConditionFalse
	return slices.ContainsFunc(statuses, hasRun) && !isUnchanged
}

func hasRun(c corev1.ContainerStatus) bool {
	return c.State.Running != nil || c.State.Terminated != nil || c.LastTerminationState.Terminated != nil
}

// mayHaveChanged reports whether a workload that can change a claim has started since the backup before its update.
func (c *collector) mayHaveChanged(claim state.Key, since time.Time) bool {
	isWriter := func(pod *corev1.Pod) bool { return !pod.CreationTimestamp.Time.Before(since) && mayHaveWritten(pod) }
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(c, kind, claim.Namespace) {
			if !slices.Contains(oneoff.Claims(c, workload), claim) {
				continue
			}
			pods := podsOf(c, workload)
			vanished := vanishedWriters(c.recordedWriters(), object.SubjectOf(workload), pods)
			if len(vanished) > 0 || slices.ContainsFunc(pods, isWriter) || hasFinishedSince(c, workload, since) {
				return true
			}
		}
	}
	return false
}

// hasFinishedSince reports whether a workload is a Job that has had a result since a time. Its Pods may be gone.
func hasFinishedSince(r state.Reader, workload object.Object, since time.Time) bool {
	if _, isJob := workload.(*batchv1.Job); !isJob {
		return false
	}
	for result := range state.ListBy(r, tables.ResultsByJob, state.KeyOf(workload).String()) {
		if !result.Spec.FinishedAt.Time.Before(since) {
			return true
		}
	}
	return false
}
