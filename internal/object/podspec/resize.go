package podspec

import (
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// Containers yields pointers to the init containers of a spec, and then to its app containers.
func Containers(spec *corev1.PodSpec) iter.Seq[*corev1.Container] {
	return func(yield func(*corev1.Container) bool) {
		for _, list := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		}
	}
}

// ResizableResources returns the resources that can change while a container runs.
func ResizableResources() []corev1.ResourceName {
	return []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory}
}

// ResizedResources returns the resizable resources whose request or limit differs between a and b.
func ResizedResources(a, b corev1.ResourceRequirements) []corev1.ResourceName {
	return slices.DeleteFunc(ResizableResources(), func(name corev1.ResourceName) bool {
		return sameAmount(a.Requests, b.Requests, name) && sameAmount(a.Limits, b.Limits, name)
	})
}

func sameAmount(a, b corev1.ResourceList, name corev1.ResourceName) bool {
	x, inA := a[name]
	y, inB := b[name]
	return inA == inB && x.Equal(y)
}

// WithSize returns a shallow copy of c whose cpu and memory requests and limits are taken from size.
func WithSize(c *corev1.Container, size corev1.ResourceRequirements) *corev1.Container {
	resized := *c
	resized.Resources.Requests = withAmounts(c.Resources.Requests, size.Requests)
	resized.Resources.Limits = withAmounts(c.Resources.Limits, size.Limits)
	return &resized
}

func withAmounts(list, size corev1.ResourceList) corev1.ResourceList {
	changed := corev1.ResourceList{}
	maps.Copy(changed, list)
	for _, name := range ResizableResources() {
		delete(changed, name)
		if amount, set := size[name]; set {
			changed[name] = amount
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return changed
}

// WithSizesOf returns a copy of the Pod in which each container has the cpu and memory of its counterpart in other.
func WithSizesOf(pod, other *corev1.Pod) *corev1.Pod {
	resized := pod.DeepCopy()
	for c := range Containers(&resized.Spec) {
		for counterpart := range Containers(&other.Spec) {
			if counterpart.Name == c.Name {
				*c = *WithSize(c, counterpart.Resources)
			}
		}
	}
	return resized
}

// ResizeRestarts reports whether c's resizePolicy requires a restart to change from the current resources to those in
// c's spec.
func ResizeRestarts(c *corev1.Container, current corev1.ResourceRequirements) bool {
	changed := ResizedResources(current, c.Resources)
	return slices.ContainsFunc(c.ResizePolicy, func(p corev1.ContainerResizePolicy) bool {
		return p.RestartPolicy == corev1.RestartContainer && slices.Contains(changed, p.ResourceName)
	})
}

// ResizeMessage describes why the Pod's running containers do not have the cpu and memory of its spec yet. It returns
// "" if no resize is pending.
func ResizeMessage(pod *corev1.Pod) string {
	for _, condType := range []corev1.PodConditionType{corev1.PodResizePending, corev1.PodResizeInProgress} {
		if c := podstatus.PodCondition(pod, condType); c.Status == corev1.ConditionTrue && c.Message != "" {
			return "not resized yet: " + c.Message
		}
	}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if s.State.Running == nil || s.Resources == nil {
			continue
		}
		for c := range Containers(&pod.Spec) {
			if c.Name == s.Name && len(ResizedResources(*s.Resources, c.Resources)) > 0 {
				return "container " + c.Name + " is being resized"
			}
		}
	}
	return ""
}
