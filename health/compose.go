package health

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

// inComposeWords returns a check whose title and commands name the services and volumes of Compose projects as Compose
// does. check may be nil.
func inComposeWords(view state.Reader, check *Check) *Check {
	if check == nil {
		return nil
	}
	reworded := *check
	if part := composeview.NamedPart(namedAfter(view, check.Subject)); part != nil {
		reworded.ComposeName = part.String()
	}
	reworded.Steps = slices.Clone(check.Steps)
	for i := range reworded.Steps {
		step := &reworded.Steps[i]
		step.Command = withServiceArgument(view, step.Command)
	}
	return &reworded
}

// name returns how texts name a subject.
func (in *inputs) name(subject Ref) wording.Ref {
	if obj := objectOf(in.view, subject); obj != nil {
		return wording.Name(obj)
	}
	return wording.Missing(subject.Kind, subject.Namespace, subject.Name)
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

// withServiceArgument turns `mainstay VERB KIND/NAME -n NAMESPACE` into `mainstay VERB PROJECT/SERVICE`, if it can.
func withServiceArgument(view state.Reader, command string) string {
	words := strings.Fields(command)
	if len(words) != 5 || words[3] != "-n" {
		return command
	}
	kindName, name, _ := strings.Cut(words[2], "/")
	kind, _ := object.ByName(kindName)
	obj := objectOf(view, Ref{Kind: kind.Kind, Namespace: words[4], Name: name})
	if argument := composeview.NamedPart(obj).Argument(); argument != "" {
		return "mainstay " + words[1] + " " + argument
	}
	return command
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
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	if composeview.PartOf(pod) != nil && slices.ContainsFunc(statuses, isUnhealthy) {
		return wording.Short(pod).String() + " does not pass its healthcheck"
	}
	return wording.Short(pod).String() + " is not ready"
}
