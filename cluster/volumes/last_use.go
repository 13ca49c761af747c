package volumes

import (
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// lastUsedAnnotation is the time until which a released volume could be written, if that was before its release.
const lastUsedAnnotation = "mainstay.dev/last-used"

// addLastUse adds to the new status of a released volume when it was last in use.
func addLastUse(tx *state.Txn, volume *corev1.PersistentVolume, status *corev1.PersistentVolumeStatus) {
	used := volume.Annotations[lastUsedAnnotation]
	if volume.Status.Phase != corev1.VolumeReleased {
		used = unusableSince(tx, volume)
		setLastUsed(tx, volume.Name, used)
	}
	if used == "" && status.LastPhaseTransitionTime != nil {
		used = status.LastPhaseTransitionTime.UTC().Format(time.RFC3339)
		if ref := volume.Spec.ClaimRef; ref != nil && ref.UID == "" {
			used += " or later" // after a rebuild, only the time of its binding is known
		}
	}
	if used != "" {
		status.Reason = strings.TrimPrefix(status.Reason+", last used "+used, ", ")
	}
}

// unusableSince returns when a volume went missing or its node failed, or "".
func unusableSince(r state.Reader, volume *corev1.PersistentVolume) string {
	since := volume.Status.LastPhaseTransitionTime
	if volume.Status.Phase != corev1.VolumeFailed {
		node, ok := state.Get[*corev1.Node](r, state.Key{Name: provision.VolumeNode(volume)})
		if !ok || object.NodeReady(node) {
			return ""
		}
		since = new(object.NodeCondition(node, corev1.NodeReady).LastTransitionTime)
	}
	if since.IsZero() {
		return ""
	}
	return since.UTC().Format(time.RFC3339)
}

func setLastUsed(tx *state.Txn, name, used string) {
	stored, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: name})
	if !ok || stored.Annotations[lastUsedAnnotation] == used {
		return
	}
	changed := stored.DeepCopy()
	delete(changed.Annotations, lastUsedAnnotation)
	if used != "" {
		annotate(changed, lastUsedAnnotation, used)
	}
	tx.Update(changed)
}
