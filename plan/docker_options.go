package plan

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// podOptionsChanged reports whether a Pod's Docker options change. They only apply to a new Pod.
func podOptionsChanged(before, after object.Object) bool {
	_, isPod := before.(*corev1.Pod)
	return isPod && !object.SameDockerOptions(before.GetAnnotations(), after.GetAnnotations())
}

// isPrivilegedOption reports whether optionGrants looks at an annotation.
func isPrivilegedOption(key string) bool {
	_, option := object.SplitDockerOption(key)
	return slices.Contains([]string{"devices", "deviceCgroupRules", "deviceRequests"}, option)
}

// optionGrants returns the access to the node's devices that Docker options give. at is the path of the Pod's spec.
func optionGrants(annotations map[string]string, spec *corev1.PodSpec, at fieldPath) (grants []grant) {
	if !object.HasDockerOptions(annotations) {
		return nil
	}
	for container, c := range containersOf(spec, at) {
		o, _ := object.ContainerOptionsOf(annotations, c.Name) // validation reports errors
		add := func(option, what, value string) {
			grants = append(grants, grant{
				message: "container " + c.Name + " can use " + what,
				value:   value,
				field:   at[:len(at)-1].to("metadata", "annotations", object.ContainerOptionKey(c.Name, option)),
				quotes:  container.to("name"),
			})
		}
		for _, d := range o.Devices {
			add("devices", "the host's device "+d.Host, d.Permissions)
		}
		for _, rule := range o.DeviceCgroupRules {
			add("deviceCgroupRules", "the host's devices that match "+rule, "")
		}
		for _, r := range o.DeviceRequests {
			add("deviceRequests", "the host's GPUs or other devices without reserving them", fmt.Sprint(r))
		}
	}
	return grants
}
