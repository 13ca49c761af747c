package endpoints

import (
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Our slices have the managed-by label of Kubernetes' own controller, because tools select by it. Below managerLevel
// they keep oldManager: an older server could become the leader, and would treat relabelled slices as managed by
// another controller.
const (
	manager      = "endpointslice-controller.k8s.io"
	oldManager   = traffic.EndpointSliceManager
	managerLevel = 4
)

// managerOf returns the value of the managed-by label to write.
func managerOf(r state.Reader) string {
	if tables.Level(r) < managerLevel {
		return oldManager
	}
	return manager
}

// isManaged reports whether a slice is ours. A slice that was exported from Kubernetes into Git may have our label, but
// never has an owner reference.
func isManaged(s *discoveryv1.EndpointSlice) bool {
	managedBy := s.Labels[discoveryv1.LabelManagedBy]
	return managedBy == oldManager || managedBy == manager && metav1.GetControllerOfNoCopy(s) != nil
}

// servicesToRelabel adds the Services whose slices still have oldManager after the cluster has reached managerLevel.
func servicesToRelabel(r state.Reader, cluster *object.Cluster, add func(state.Key)) {
	if cluster.Status.Level < managerLevel {
		return
	}
	for s := range state.List[*discoveryv1.EndpointSlice](r, "") {
		if key, ok := serviceForSlice(s); ok && s.Labels[discoveryv1.LabelManagedBy] == oldManager {
			add(key)
		}
	}
}
