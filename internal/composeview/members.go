package composeview

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// Member is one of the services that a workload runs.
type Member struct {
	Service string
	*corev1.Container
}

// MembersOf returns the services that a workload runs: its own, and those that use its network. It returns nil unless
// the workload stands for a Compose service.
func MembersOf(workload object.Object, find Finder) (members []Member) {
	part := PartOf(workload)
	if part == nil || part.Kind != Service || !part.IsMain(object.KindOf(workload).Kind) || IsScheduledRun(workload) {
		return nil
	}
	spec, _ := object.PodSpec(workload)
	for c := range podspec.Containers(spec) { // a service that lends its network is an init container
		name := part.Name
		if c.Name != workload.GetName() {
			name = ServiceOf(workload.GetNamespace(), c.Name, find)
		}
		members = append(members, Member{name, c})
	}
	return members
}

// UserOf names a Pod as the user of a volume: by its Compose service, if it has one.
func UserOf(pod *corev1.Pod) string { return cmp.Or(pod.Labels[object.ComposeServiceLabel], pod.Name) }
