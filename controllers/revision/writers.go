package revision

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxWritersPerWorkload limits a revision's status. A workload with more Pods that write counts as having written.
const maxWritersPerWorkload = 5

// writers returns the Pods that may have written to lasting data since the revision became active. The successor of an
// evicted Pod cannot tell what that Pod has written.
func (c *collector) writers() (all []object.RevisionPod) {
	if !c.CanRollBack || tables.Level(c) < object.SafeguardsLevel {
		return nil
	}
	for _, e := range c.Expected {
		workload := objectOf(c, e.Subject)
		if e.Part != "" || workload == nil || !mayKeepData(workload) {
			continue
		}
		pods := slices.Collect(upToDatePods(c, workload))
		found := vanishedWriters(c.rev, e.Subject, pods)
		slices.SortFunc(pods, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
		for _, pod := range pods {
			// An old Pod counts as up to date until its workload's controller has seen the commit.
			isNew := !pod.CreationTimestamp.Time.Before(c.ActivatedAt)
			keepsData := hasVolumes(&pod.Spec) || lasting.IsReported(&pod.Status)
			if isNew && keepsData && mayHaveWritten(pod) {
				found = append(found, object.RevisionPod{Workload: e.Subject, UID: pod.UID})
			}
		}
		if len(found) > maxWritersPerWorkload {
			found = []object.RevisionPod{{Workload: e.Subject}} // no Pod has the empty UID
		}
		all = append(all, found...)
	}
	return all
}

// vanishedWriters returns the writers of a workload that are not among its Pods.
func vanishedWriters(rev *object.Revision, workload object.Subject, pods []*corev1.Pod) (gone []object.RevisionPod) {
	for _, writer := range rev.Status.Writers {
		exists := func(pod *corev1.Pod) bool { return pod.UID == writer.UID }
		if writer.Workload == workload && !slices.ContainsFunc(pods, exists) {
			gone = append(gone, writer)
		}
	}
	return gone
}

// mayKeepData reports whether an object's Pods may have lasting data. It spares reading the Pods of the others.
func mayKeepData(obj object.Object) bool {
	template := templateOf(obj)
	if template == nil {
		return false
	}
	for c := range podspec.Containers(&template.Spec) {
		if lasting.ImageVolumes(template, c.Name) != "" {
			return true
		}
	}
	return hasVolumes(&template.Spec)
}

func hasVolumes(spec *corev1.PodSpec) bool {
	for c := range podspec.Containers(spec) {
		if len(lasting.Volumes(spec, c)) > 0 {
			return true
		}
	}
	return false
}

// mayHaveWritten reports whether a Pod has run, and its node has not found its volumes unchanged.
func mayHaveWritten(pod *corev1.Pod) bool {
	hasRun := func(c corev1.ContainerStatus) bool {
		return c.State.Running != nil || c.State.Terminated != nil || c.LastTerminationState.Terminated != nil
	}
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	isUnchanged := podstatus.PodCondition(pod, lasting.Written).Status == corev1.ConditionFalse
	return slices.ContainsFunc(statuses, hasRun) && !isUnchanged
}
