package health

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

// setComposeName records how users know the subject of a check, if it is part of a Compose project.
func setComposeName(view state.Reader, check *Check) {
	if part := composeview.NamedPart(namedAfter(view, check.Subject)); part != nil {
		check.ComposeName = part.String()
	}
}

// name returns how texts name a subject.
func (in *inputs) name(subject Ref) wording.Ref {
	if obj := objectOf(in.view, subject); obj != nil {
		return wording.Name(obj)
	}
	return wording.Missing(subject.Kind, subject.Namespace, subject.Name)
}

// serviceOf returns the Compose service that a workload stands for, or nil.
func (in *inputs) serviceOf(workload Ref) *composeview.Part {
	return composeview.NamedPart(objectOf(in.view, workload))
}

// namedAfter returns the object whose name users know a subject by, or nil. Backups and tasks have that of their claim.
func namedAfter(view state.Reader, subject Ref) object.Object {
	if subject.Host != "" {
		return nil
	}
	switch obj := objectOf(view, subject).(type) {
	case *object.Backup:
		return objectOf(view, Ref{Kind: kindClaim, Namespace: obj.Namespace, Name: obj.Name})
	case *object.VolumeTask:
		return objectOf(view, Ref{Kind: kindClaim, Namespace: obj.Namespace, Name: obj.Spec.Claim})
	default:
		return obj
	}
}

// command returns the command that applies a verb to an object. A Compose service is named as PROJECT/SERVICE.
func (in *inputs) command(verb string, ref Ref) string {
	if argument := composeview.NamedPart(objectOf(in.view, ref)).Argument(); argument != "" {
		return "mainstay " + verb + " " + argument
	}
	return objectCommand(verb, ref)
}

// describePodCommand returns the command that describes a Pod, or its Compose service.
func describePodCommand(pod *corev1.Pod) string {
	if service := composeview.ServiceIn(pod, "").Argument(); service != "" {
		return "mainstay describe " + service
	}
	return describeCommand(RefOf(pod))
}

// isServedByCompose reports whether a Pod waits only for the planned step of a takeover, so that nothing is down.
func isServedByCompose(pod *corev1.Pod, problem podproblem.PodProblem) bool {
	isServed := podstatus.PodCondition(pod, dockeropts.ServedByCompose).Status == corev1.ConditionTrue
	return isServed && problem.Reason == dockeropts.WaitingForTakeover
}

// memoryAdvice completes the text about a container that ran out of memory, if it is a Compose service with a limit.
func memoryAdvice(pod *corev1.Pod, container string) string {
	hasLimit := func(c corev1.Container) bool { return c.Name == container && !c.Resources.Limits.Memory().IsZero() }
	containers := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	if composeview.PartOf(pod) == nil || !slices.ContainsFunc(containers, hasLimit) {
		return ""
	}
	if field := object.SettingsOf(pod).LimitsField; field != "" {
		return "; raise " + field + ".memory, or its mem_limit if that is lower"
	}
	return "; raise its mem_limit or deploy.resources.limits.memory"
}

// notReadyText says that a running Pod is not ready. A Compose service has no other probe than its healthcheck.
func notReadyText(pod *corev1.Pod) string {
	isUnhealthy := func(c corev1.ContainerStatus) bool { return c.State.Running != nil && !c.Ready }
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	if composeview.PartOf(pod) != nil && slices.ContainsFunc(statuses, isUnhealthy) {
		return wording.Short(pod).String() + " does not pass its healthcheck"
	}
	return wording.Short(pod).String() + " is not ready"
}
