package volumes

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Adopt stores the reported volumes that this server does not know. A volume is unknown if the server has lost
// its data or has given up on the node. Claims find their volumes again by name. Call it before the node is stored.
//
// Only a node that joins this store for the first time may say that its volume has replaced another. Otherwise any node
// could take over a claim, with its Pod and that Pod's Secrets.
func Adopt(tx *state.Txn, node string, reported []corev1.PersistentVolume) {
	if tables.Level(tx) < object.KindFor[*corev1.PersistentVolume]().Since {
		return
	}
	known, ok := state.Get[*corev1.Node](tx, state.Key{Name: node})
	isFirstJoin := !ok || !object.NodeJoined(known)
	for i := range reported {
		volume := &reported[i]
		stored, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: volume.Name})
		switch {
		case !provision.IsProvisionedVolume(volume) || len(validation.IsDNS1123Subdomain(volume.Name)) > 0:
		case isNewVolume(tx, node, volume.Name): // its transfer stores it
		case !ok:
			adopted := adoptedVolume(volume, node)
			if isFirstJoin {
				addPredecessors(tx, adopted)
			} else {
				delete(adopted.Annotations, object.ReplacesAnnotation)
			}
			tx.Create(adopted)
		case nodeWasRenamed(tx, stored, node):
			updated := stored.DeepCopy()
			updated.Spec.NodeAffinity = provision.VolumeAffinityFor(node)
			tx.Update(updated)
		case provision.VolumeNode(stored) == node:
			if isFirstJoin || isClaimed(tx, stored) {
				updateLineage(tx, stored, volume)
			}
		default:
			RecordNodeUse(tx, volume.Name, node)
		}
	}
}

// addPredecessors records which stored volumes a restored one has replaced. If a rebuilt cluster has restored it, it
// knows only the history of their backups.
func addPredecessors(r state.Reader, volume *corev1.PersistentVolume) {
	for _, other := range siblings(r, volume) {
		if hasLossAbout(volume, other) {
			addReplaced(volume, other.Name)
		}
	}
}

// adoptedVolume returns the object to store for a reported volume. The claim may have been recreated, so the claimRef
// has no UID. Mount options and attributes must come from the repository; otherwise one node could make another mount
// anything.
func adoptedVolume(reported *corev1.PersistentVolume, node string) *corev1.PersistentVolume {
	volume := &corev1.PersistentVolume{Spec: *reported.Spec.DeepCopy()}
	volume.Name, volume.CreationTimestamp = reported.Name, reported.CreationTimestamp
	if ref := volume.Spec.ClaimRef; ref != nil {
		volume.Spec.ClaimRef = &corev1.ObjectReference{
			APIVersion: ref.APIVersion,
			Kind:       ref.Kind,
			Namespace:  ref.Namespace,
			Name:       ref.Name,
		}
	}
	if volume.Spec.NodeAffinity != nil || volume.Spec.CSI.Driver == provision.LocalVolumes {
		volume.Spec.NodeAffinity = provision.VolumeAffinityFor(node)
		volume.Annotations = map[string]string{provision.ProvisionedAnnotation: "true"}
	} else {
		volume.Annotations = map[string]string{provision.NodesAnnotation: node}
		volume.Spec.CSI.VolumeAttributes, volume.Spec.MountOptions = nil, nil // Bind sets them again
	}
	copyLineage(volume, reported)
	SetFormerClaims(volume, provision.FormerClaims(reported))
	volume.Status.Phase = corev1.VolumeReleased
	volume.Status.LastPhaseTransitionTime = reported.Status.LastPhaseTransitionTime // when it was bound to its claim
	return volume
}

// nodeWasRenamed reports whether the volume's machine has been renamed to node: the store places the volume on a
// different node, which no longer exists.
func nodeWasRenamed(r state.Reader, volume *corev1.PersistentVolume, node string) bool {
	before := provision.VolumeNode(volume)
	if before == "" || before == node || !provision.IsProvisionedVolume(volume) {
		return false
	}
	_, exists := state.Get[*corev1.Node](r, state.Key{Name: before})
	return !exists
}
