// Package lineage decides which copy of a claim's data is the newest, and records the writes that a copy lacks. Its
// functions are pure, and none compares clocks. They read only what nodes store with volumes and backups, so a rebuilt
// cluster gets the same results. Start at Supersedes and Newest.
package lineage

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Replaced returns the names of the volumes that a volume has replaced, directly or not, oldest first.
func Replaced(volume *corev1.PersistentVolume) []string {
	return strings.FieldsFunc(volume.Annotations[object.ReplacesAnnotation], func(r rune) bool { return r == ',' })
}

// SealedBy returns the volume that may have replaced a sealed volume, and its node. Both are "" without a seal.
func SealedBy(volume *corev1.PersistentVolume) (node, name string) {
	node, name, _ = strings.Cut(volume.Annotations[object.ReplacedByAnnotation], "/")
	return node, name
}

// Supersedes reports whether volume a has taken over from volume b. Two volumes can replace each other in turn, so the
// generation decides, unless only one of them is sealed.
func Supersedes(a, b *corev1.PersistentVolume) bool {
	_, successor := SealedBy(b)
	if _, own := SealedBy(a); own == "" && successor == a.Name {
		return true
	}
	return object.VolumeGeneration(a) > object.VolumeGeneration(b) && slices.Contains(Replaced(a), b.Name)
}

// BackupGeneration returns the generation that the backups of a volume record. It is never 0, which means that a backup
// records none.
func BackupGeneration(volume *corev1.PersistentVolume) int64 {
	return max(object.VolumeGeneration(volume), 1)
}

// IsLater reports whether a backup is of a volume that has taken over from the given one.
func IsLater(backup *object.BackupSnapshot, volume *corev1.PersistentVolume) bool {
	return backup.Generation > BackupGeneration(volume)
}

// Newest returns the last backup of a volume's data, or nil. Until a restored volume has a backup of its own, that is
// the one that it was restored from: later ones have been rejected. backups are newest first. volume is nil if the
// claim has none.
func Newest(volume *corev1.PersistentVolume, backups []object.BackupSnapshot) *object.BackupSnapshot {
	for i := range backups {
		backup := &backups[i]
		if volume == nil || backup.History == object.HistoryOf(volume) {
			return backup
		}
		if IsLater(backup, volume) || isOrigin(backup, volume) {
			return backup
		}
	}
	return nil
}

// NewestOwn is like Newest, but ignores the backups of the volume's successors.
func NewestOwn(volume *corev1.PersistentVolume, backups []object.BackupSnapshot) *object.BackupSnapshot {
	isLater := func(backup object.BackupSnapshot) bool { return IsLater(&backup, volume) }
	return Newest(volume, slices.DeleteFunc(slices.Clone(backups), isLater))
}

// isOrigin reports whether a volume was restored from a backup. Older versions recorded only the backup's history.
func isOrigin(backup *object.BackupSnapshot, volume *corev1.PersistentVolume) bool {
	if id := volume.Annotations[object.RestoredBackupAnnotation]; id != "" {
		return backup.ID == id
	}
	return backup.History == volume.Annotations[object.RestoredFromAnnotation]
}

// WALLimit returns the time beyond which a backup must not be rolled forward to replace a volume, or nil. If the volume
// was restored from that backup, the later transactions have been rejected. volume may be nil.
func WALLimit(volume *corev1.PersistentVolume, backup *object.BackupSnapshot) *metav1.Time {
	if volume == nil || !isOrigin(backup, volume) {
		return nil
	}
	until, err := time.Parse(time.RFC3339, volume.Annotations[object.RestoredUntilAnnotation])
	if err != nil {
		return &backup.Time
	}
	return &metav1.Time{Time: until}
}

// LimitRestore applies WALLimit to a source that selects a backup.
func LimitRestore(source *object.RestoreSource, volume *corev1.PersistentVolume, backup *object.BackupSnapshot) {
	source.At = WALLimit(volume, backup)
	if source.At.Equal(&backup.Time) { // the volume has got exactly this backup
		source.ID, source.At = backup.ID, nil
		source.RollsForward = false
	}
}
