package revision

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// reverts reports whether the revision returns a Deployment to an earlier template, which is that of a Pod.
func (c *collector) reverts(workload object.Object, pod *corev1.Pod) bool {
	creator, _ := tables.Owners(c, pod)
	own, ok := creator.(*appsv1.ReplicaSet)
	e := c.Expectation(object.SubjectOf(workload))
	if !ok || e.Kind == "" || !own.CreationTimestamp.Time.Before(c.changedAt(e)) {
		return false
	}
	for other := range state.ListBy(c, tables.ReplicaSetsByOwner, string(workload.GetUID())) {
		if other.CreationTimestamp.After(own.CreationTimestamp.Time) {
			return true
		}
	}
	return false
}

// leftovers names the volumes in which a release that is reverted may have left what makes a Pod fail, or returns "".
func (c *collector) leftovers(workload object.Object, pod *corev1.Pod) string {
	var names []string
	for container := range podspec.Containers(&pod.Spec) {
		for _, volume := range lasting.Volumes(&pod.Spec, container) {
			claim := tables.Name(c, claimKind, state.Key{Namespace: pod.Namespace, Name: volume.Claim})
			names = append(names, cmp.Or(volume.Path, claim.Short().As("volume").String()))
		}
	}
	if len(names) == 0 || !c.reverts(workload, pod) {
		return ""
	}
	slices.Sort(names)
	return "; the release that is reverted may have left files in " + display.FirstFew(slices.Compact(names)) +
		", such as a cache"
}
