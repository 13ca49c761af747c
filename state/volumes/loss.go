package volumes

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// DataLosses returns the losses of a volume that no commit has accepted, oldest first.
func DataLosses(volume *corev1.PersistentVolume) []object.DataLoss {
	return slices.DeleteFunc(lineage.Losses(volume), func(loss object.DataLoss) bool { return loss.Accepted })
}
