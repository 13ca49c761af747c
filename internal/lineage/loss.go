package lineage

import (
	"cmp"
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	// maxLosses is how many losses a volume records. The oldest are dropped.
	maxLosses = 32
	// maxLossesBytes bounds what a node or a backup can make servers store. A loss has about 300 bytes.
	maxLossesBytes = maxLosses << 10
)

// ParseLosses parses the value of an object.DataLossAnnotation. It returns nil if that is invalid.
func ParseLosses(text string) (losses []object.DataLoss) {
	if text == "" || len(text) > maxLossesBytes || json.Unmarshal([]byte(text), &losses) != nil {
		return nil
	}
	return losses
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
	text, err := json.Marshal(all[max(len(all)-maxLosses, 0):])
	if err != nil || string(text) == volume.Annotations[object.DataLossAnnotation] {
		return false
	}
	metav1.SetMetaDataAnnotation(&volume.ObjectMeta, object.DataLossAnnotation, string(text))
	return true
}

// AcceptLosses marks all losses of a volume as accepted, and reports whether that has changed it.
func AcceptLosses(volume *corev1.PersistentVolume) (changed bool) {
	losses := Losses(volume)
	for i := range losses {
		losses[i].Accepted = true
	}
	return AddLosses(volume, losses...)
}
