package volumes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// MarkMissing records which volumes have lost their data on a node, and which have recovered it. present lists all
// volumes on the node.
func MarkMissing(tx *state.Txn, node string, present []string) {
	for _, volume := range slices.Collect(state.List[*corev1.PersistentVolume](tx, "")) {
		provisioned := provision.IsProvisionedVolume(volume) &&
			volume.Annotations[provision.ProvisionedAnnotation] == "true"
		if !provisioned || provision.VolumeNode(volume) != node {
			continue
		}
		// With a device, the data is not in the engine's volume, and the node simply recreates the engine's volume.
		missing := !slices.Contains(present, volume.Name) && !isBeingDeleted(volume) &&
			volume.Spec.CSI.VolumeAttributes["device"] == ""
		if missing == IsMissing(volume) {
			continue
		}
		changed := volume.DeepCopy()
		delete(changed.Annotations, provision.MissingAnnotation)
		if missing {
			changed.Annotations[provision.MissingAnnotation] = "true"
		}
		tx.Update(changed)
	}
}

// IsMissing reports whether a volume's data is missing from its node.
func IsMissing(volume *corev1.PersistentVolume) bool {
	return volume.Annotations[provision.MissingAnnotation] == "true"
}
