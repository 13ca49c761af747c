package claims

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// checkClaimsReleased returns an error while a terminating Pod still uses one of the container's volumes, unless the
// servers allow that. Two databases that write to the same files corrupt them. Servers also wait for a terminating
// Pod, but not if they gave up on that Pod while the node was unreachable.
func (m *Manager) checkClaimsReleased(_ context.Context, s *hook.Start) error {
	if s.Config.Predecessor != "" && s.Attempt == 0 && runtime.UsesClaim(s.Pod, s.Container) {
		message := "waiting until " + s.Config.Predecessor + " has stopped, because both write to a volume"
		return &runtime.WaitError{Reason: runtime.DefaultWaitingReason(s.Pod), Message: message}
	}
	if !s.IsFirst {
		return nil // the Pod is already using its volumes
	}
	for volume, claim := range provision.Claims(s.Pod) {
		pv, known := s.Config.Volumes[claim]
		if !known || provision.IsSharedVolume(pv.Spec.AccessModes) {
			continue
		}
		key := types.NamespacedName{Namespace: s.Pod.Namespace, Name: claim}
		for _, other := range m.node.Pods() {
			isCompanion := other.UID == s.Pod.UID || slices.Contains(s.Config.Companions[claim], other.UID)
			isStopping := other.IsTerminating && !wakeup.IsClosed(other.Vacated)
			if !isCompanion && isStopping && provision.UsesClaim(other.Pod, key) {
				err := fmt.Errorf("%s uses it, and is still terminating", wording.Short(other.Pod))
				return &runtime.MountError{Volume: volume, Err: err}
			}
		}
	}
	return nil
}
