package volume

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const reasonDeletionCancelled = "DeletionCancelled"

// cancelLegacyDeletion cancels a deletion that an older version has left waiting for a Pod, and reports whether there
// was one (P13). That version obeyed the trailers for other clusters too, and ignored their reverts.
func cancelLegacyDeletion(tx *state.Txn, volume *corev1.PersistentVolume, now time.Time) bool {
	if !volumes.IsLegacyDeletion(volume) {
		return false
	}
	// The Pod may have stopped since the upgrade.
	wasInUse := volume.Status.Phase != corev1.VolumeReleased || isInUse(tx, volume)
	if !wasInUse {
		return false
	}
	volumes.Keep(tx, volume.Name)

	const text = "The upgrade has cancelled the pending deletion of %s, which may have been reverted, " +
		"or meant for another cluster. To request it again, commit the line %q"
	claim := volume.Spec.ClaimRef.Namespace + "/" + volume.Spec.ClaimRef.Name
	line := deletionScope(tx).Line(trailer.DeleteVolume, claim)
	event.For(tx, volume, "volume-controller", now).Warning(reasonDeletionCancelled, fmt.Sprintf(text, claim, line))
	return true
}

// deletionScope, unlike trailer.For, names the cluster even before the upgrade has raised its level.
func deletionScope(r state.Reader) trailer.Scope {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return trailer.Scope{}
	}
	return trailer.Scope{Name: cluster.Name, Branch: cluster.Status.Branch}
}
