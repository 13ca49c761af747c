package health

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
)

// withComposeNames returns a check whose steps name the services and volumes of Compose projects as Compose does.
func (j *judge) withComposeNames(check *Check) *Check {
	if check == nil {
		return nil
	}
	renamed := *check
	renamed.Steps = slices.Clone(check.Steps)
	for i := range renamed.Steps {
		step := &renamed.Steps[i]
		obj := j.get(step.Ref)
		if obj == nil {
			continue
		}
		if part := composeview.PartOf(obj); part != nil && part.IsMain(step.Kind) {
			asClaim := "claim " + step.Namespace + "/" + step.Name
			step.Text = strings.NewReplacer(step.Ref.String(), part.String(), asClaim, part.String()).Replace(step.Text)
			step.Text = composeview.Waiting(step.Text)
		}
	}
	return &renamed
}

// memoryAdvice completes the text about a container that ran out of memory, if it is a Compose service with a limit.
func memoryAdvice(pod *corev1.Pod, container string) string {
	hasLimit := func(c corev1.Container) bool { return c.Name == container && !c.Resources.Limits.Memory().IsZero() }
	containers := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	if composeview.PartOf(pod) == nil || !slices.ContainsFunc(containers, hasLimit) {
		return ""
	}
	return "; raise its mem_limit or deploy.resources.limits.memory"
}

// notReadyText says that a running Pod is not ready. A Compose service has no other probe than its healthcheck.
func notReadyText(pod *corev1.Pod) string {
	isUnhealthy := func(c corev1.ContainerStatus) bool { return c.State.Running != nil && !c.Ready }
	if composeview.PartOf(pod) != nil && slices.ContainsFunc(pod.Status.ContainerStatuses, isUnhealthy) {
		return "Pod " + pod.Name + " does not pass its healthcheck"
	}
	return "Pod " + pod.Name + " is not ready"
}
