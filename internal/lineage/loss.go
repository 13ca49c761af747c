package lineage

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

const (
	// maxLosses is how many losses a volume records. The oldest are dropped.
	maxLosses = 32
	// maxLossesBytes bounds what a node or a backup can make servers store. A loss has about 300 bytes.
	maxLossesBytes = maxLosses << 10
)

// LossesRecord is the content of an object.DataLossAnnotation.
var LossesRecord = &record.Annotation[[]object.DataLoss]{Key: object.DataLossAnnotation}

// ParseLosses parses the value of an object.DataLossAnnotation. An unreadable one counts as a loss, so that a person
// has to confirm it (P13).
func ParseLosses(text string) []object.DataLoss {
	if len(text) <= maxLossesBytes {
		if losses, err := LossesRecord.Decode(text); err == nil {
			return losses
		}
	}
	id := fmt.Sprintf("unreadable-%.8x", sha256.Sum256([]byte(text)))
	return []object.DataLoss{{ID: id, Cause: object.LossUnknown}}
}

// Losses returns the losses that a volume records, accepted or not, oldest first.
func Losses(volume *corev1.PersistentVolume) []object.DataLoss {
	return ParseLosses(volume.Annotations[object.DataLossAnnotation])
}

// AddLosses records losses on a volume, and reports whether that has changed it. A loss stays accepted once it is. So
// the records of servers, nodes and backups can be merged in any order.
func AddLosses(volume *corev1.PersistentVolume, more ...object.DataLoss) (changed bool) {
	if len(more) == 0 {
		return false
	}
	all := Losses(volume)
	for _, loss := range more {
		i := slices.IndexFunc(all, func(known object.DataLoss) bool { return known.ID == loss.ID })
		if i < 0 {
			all = append(all, loss)
		} else if loss.Accepted {
			all[i].Accepted = true
		}
	}
	slices.SortFunc(all, func(a, b object.DataLoss) int {
		return cmp.Or(a.Until.Compare(b.Until), cmp.Compare(a.ID, b.ID))
	})
	before := volume.Annotations[object.DataLossAnnotation]
	LossesRecord.Set(volume, all[max(len(all)-maxLosses, 0):])
	return volume.Annotations[object.DataLossAnnotation] != before
}

// AcceptLosses marks all losses of a volume as accepted, and reports whether that has changed it.
func AcceptLosses(volume *corev1.PersistentVolume) (changed bool) {
	losses := Losses(volume)
	for i := range losses {
		losses[i].Accepted = true
	}
	return AddLosses(volume, losses...)
}
