package runtime

import (
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// RecordForMount returns what a node must store with a volume's data before a Pod mounts it. recorded is what is stored
// now, or nil. given may be outdated, so it never lowers the generation, and removes a seal only with a higher one.
func RecordForMount(recorded, given *corev1.PersistentVolume) (*corev1.PersistentVolume, error) {
	if recorded != nil {
		have, got := object.VolumeGeneration(recorded), object.VolumeGeneration(given)
		if successor := recorded.Annotations[object.ReplacedByAnnotation]; successor != "" && got <= have {
			return nil, fmt.Errorf("volume %s: %w: %s may have newer data", given.Name, ErrSealed, successor)
		}
		if got < have {
			return recorded, nil
		}
	}
	record := given.DeepCopy()
	delete(record.Annotations, object.ReplacedByAnnotation)
	if recorded != nil {
		lineage.AddLosses(record, lineage.Losses(recorded)...)
	}
	return record, nil
}

// SealedRecord returns what a node must store with a volume's data to seal it. See VolumeData.SealVolume.
func SealedRecord(recorded, given *corev1.PersistentVolume, replacedBy string) (*corev1.PersistentVolume, error) {
	generation := object.VolumeGeneration(given)
	switch {
	case replacedBy == "":
		return nil, fmt.Errorf("the seal of volume %s names no replacement", given.Name)
	case generation < object.VolumeGeneration(recorded):
		return nil, ErrSealOutdated
	}
	record := recorded.DeepCopy()
	metav1.SetMetaDataAnnotation(&record.ObjectMeta, object.GenerationAnnotation, strconv.FormatInt(generation, 10))
	metav1.SetMetaDataAnnotation(&record.ObjectMeta, object.ReplacedByAnnotation, replacedBy)
	return record, nil
}
