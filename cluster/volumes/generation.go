package volumes

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxReplaced bounds the size of object.ReplacesAnnotation. The oldest and the newest names are kept.
const maxReplaced = 64

// lineageAnnotations say how a volume relates to the other volumes of its claim. Nodes store them.
var lineageAnnotations = []string{
	object.GenerationAnnotation, object.HistoryAnnotation, object.RestoredFromAnnotation,
	object.RestoredByAnnotation, object.ReplacesAnnotation, object.ReplacedByAnnotation,
	object.RestoredBackupAnnotation, object.RestoredUntilAnnotation,
}

// copyLineage gives a volume the generation, the history, the seal and the losses that a node reports for it.
func copyLineage(volume, reported *corev1.PersistentVolume) {
	for _, key := range lineageAnnotations {
		annotate(volume, key, reported.Annotations[key])
	}
	lineage.AddLosses(volume, lineage.Losses(reported)...)
}

// annotate sets an annotation, or removes it if value is "".
func annotate(volume *corev1.PersistentVolume, key, value string) {
	if value == "" {
		delete(volume.Annotations, key)
		return
	}
	metav1.SetMetaDataAnnotation(&volume.ObjectMeta, key, value)
}

func hasGeneration(volume *corev1.PersistentVolume) bool { return object.VolumeGeneration(volume) > 0 }

func setGeneration(volume *corev1.PersistentVolume, generation int64) {
	annotate(volume, object.GenerationAnnotation, strconv.FormatInt(generation, 10))
}

// nextGeneration returns a generation above that of a volume, of its claim's other volumes and backups, and of a copy
// that has sealed one of them. The time orders volumes that no store has seen together.
func nextGeneration(r state.Reader, volume *corev1.PersistentVolume, now time.Time) int64 {
	next := now.Unix()
	for _, v := range append(siblings(r, volume), volume) {
		next = max(next, object.VolumeGeneration(v)+1)
		if IsSealed(v) {
			next = max(next, object.VolumeGeneration(v)+2)
		}
	}
	if volume.Spec.ClaimRef != nil {
		for _, backup := range ListedBackups(r, claimKey(volume)) {
			next = max(next, backup.Generation+1)
		}
	}
	return next
}

// Replaces reports whether a volume has replaced the volume of this name, directly or not.
func Replaces(volume *corev1.PersistentVolume, name string) bool {
	return slices.Contains(lineage.Replaced(volume), name)
}

// addReplaced records that a volume replaces the volumes of these names.
func addReplaced(volume *corev1.PersistentVolume, names ...string) {
	all := lineage.Replaced(volume)
	for _, name := range names {
		if name != "" && name != volume.Name && !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	if extra := len(all) - maxReplaced; extra > 0 {
		all = slices.Delete(all, maxReplaced/2, maxReplaced/2+extra)
	}
	annotate(volume, object.ReplacesAnnotation, strings.Join(all, ","))
}

// volumesOfClaim returns the volumes that belong to a claim, or did so before a rename.
func volumesOfClaim(r state.Reader, claim state.Key) []*corev1.PersistentVolume {
	own := slices.Collect(state.ListBy(r, tables.VolumesByClaim, claim.String()))
	return slices.AppendSeq(own, state.ListBy(r, tables.VolumesByFormerClaim, claim.String()))
}

// siblings returns the volumes of a volume's claim.
func siblings(r state.Reader, volume *corev1.PersistentVolume) []*corev1.PersistentVolume {
	if volume.Spec.ClaimRef == nil {
		return nil
	}
	return volumesOfClaim(r, claimKey(volume))
}

// supersedes reports whether volume a has newer data than volume b, which it has replaced.
func supersedes(a, b *corev1.PersistentVolume) bool {
	return lineage.Supersedes(a, b) && !isMarkedForDeletion(a)
}

// Replacement returns the newest volume that has replaced a volume, or nil.
func Replacement(r state.Reader, volume *corev1.PersistentVolume) (newest *corev1.PersistentVolume) {
	for _, other := range siblings(r, volume) {
		if supersedes(other, volume) && usedMoreRecently(other, newest) {
			newest = other
		}
	}
	return newest
}

// NewestCopy returns the volume to which a volume's data has moved, or else the volume itself.
func NewestCopy(r state.Reader, volume *corev1.PersistentVolume) *corev1.PersistentVolume {
	newest := volume
	for _, other := range siblings(r, volume) {
		if supersedes(other, volume) && object.HistoryOf(other) == object.HistoryOf(volume) &&
			object.VolumeGeneration(other) > object.VolumeGeneration(newest) {
			newest = other
		}
	}
	return newest
}

// followVolumeName returns the volume that a claim's volumeName stands for, or nil. Git keeps the name when the data
// moves, and when the claim is restored.
func followVolumeName(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	newest, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: claim.Spec.VolumeName})
	if ok {
		newest = NewestCopy(r, newest)
	}
	for _, own := range volumesOfClaim(r, state.KeyOf(claim)) {
		if Replaces(own, claim.Spec.VolumeName) && !isMarkedForDeletion(own) &&
			(newest == nil || object.VolumeGeneration(own) > object.VolumeGeneration(newest)) {
			newest = own
		}
	}
	return newest
}

// IsSealed reports whether a volume may have been replaced by a copy. No Pod can mount it.
func IsSealed(volume *corev1.PersistentVolume) bool {
	return volume.Annotations[object.ReplacedByAnnotation] != ""
}

// SealedAt returns the last time at which a sealed volume is known to have had its claim's data.
func SealedAt(volume *corev1.PersistentVolume) time.Time {
	return time.Unix(max(object.VolumeGeneration(volume), volume.CreationTimestamp.Unix()), 0)
}

// seal records that a volume is being replaced by another. It changes the given object only.
func seal(volume, successor *corev1.PersistentVolume, generation int64) {
	setGeneration(volume, generation)
	annotate(volume, object.ReplacedByAnnotation, provision.VolumeNode(successor)+"/"+successor.Name)
}

// unseal lets the Pods of a claim mount a sealed volume. It changes the given object only.
func unseal(r state.Reader, volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim, now time.Time) {
	if !refersTo(volume, claim) && Replacement(r, volume) != nil {
		// Another claim wants the old data. The successor stays the newest volume of its own claim.
		annotate(volume, object.ReplacedByAnnotation, "")
		annotate(volume, object.ReplacesAnnotation, "")
	}
	promote(r, volume, now)
}

// promote makes a volume the newest of its claim, and removes its seal. It changes the given object only.
func promote(r state.Reader, volume *corev1.PersistentVolume, now time.Time) {
	setGeneration(volume, nextGeneration(r, volume, now))
	_, unused := lineage.SealedBy(volume)
	addReplaced(volume, unused)
	annotate(volume, object.ReplacedByAnnotation, "")
}

// AwaitedVolume says why an unbound claim cannot have the volume that is reserved for it yet: another copy may have
// newer data. It returns "" if the claim does not wait for that reason.
func AwaitedVolume(r state.Reader, claim *corev1.PersistentVolumeClaim) string {
	if BoundVolume(r, claim) != nil {
		return ""
	}
	if volume := reservedFor(r, claim); volume != nil {
		return whyInDoubt(r, volume)
	}
	return ""
}

// whyInDoubt says why a volume may not have the newest data of its claim, or returns "".
func whyInDoubt(r state.Reader, volume *corev1.PersistentVolume) string {
	claim := func() wording.Ref {
		ref := ptr.Deref(volume.Spec.ClaimRef, corev1.ObjectReference{})
		return tables.Name(r, "PersistentVolumeClaim", state.Key{Namespace: ref.Namespace, Name: ref.Name}).Short()
	}
	if node := awaitedNode(r, volume); node != "" {
		const text = "%s is waiting for node %s, which may have a newer copy of volume %s; %s"
		return fmt.Sprintf(text, claim(), node, volume.Name, LostNodeAdvice)
	}
	if node, name := lineage.SealedBy(volume); name != "" && !exists(r, name) {
		const text = "%s is looking for a backup, because its volume %s is not on node %s"
		return fmt.Sprintf(text, claim(), name, node)
	}
	return ""
}

func exists(r state.Reader, volume string) bool {
	_, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: volume})
	return ok
}

// awaitedNode returns a node that has not joined and may have a newer copy of a volume, or "".
func awaitedNode(r state.Reader, volume *corev1.PersistentVolume) string {
	if name, copyName := lineage.SealedBy(volume); name != "" && !exists(r, copyName) {
		node, ok := state.Get[*corev1.Node](r, state.Key{Name: name})
		if !ok || !object.NodeJoined(node) && !IsOutOfService(node) {
			return name
		}
	}
	// The copy of a cancelled transfer has no seal. Unless a Pod uses it, only its sibling can tell what it is.
	if !IsSealed(volume) && (len(lineage.Replaced(volume)) == 0 || volume.Spec.ClaimRef == nil ||
		volume.Spec.ClaimRef.UID != "" || len(PodsOnVolume(r, claimKey(volume), volume)) > 0) {
		return ""
	}
	if nodes := AwaitedNodes(r); len(nodes) > 0 {
		return nodes[0]
	}
	return ""
}

// LastCopy returns the sealed volume that is reserved for an unbound claim, if it is certain that no node has the copy
// that was to replace it. Otherwise it returns nil.
func LastCopy(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	if BoundVolume(r, claim) != nil {
		return nil
	}
	volume := reservedFor(r, claim)
	if volume == nil || isHeldByOther(r, volume, claim) || awaitedNode(r, volume) != "" || whyInDoubt(r, volume) == "" {
		return nil
	}
	return volume
}

// MountableVolume returns the volume that a node may mount for a claim, or nil. There is none while a task holds the
// claim, or while another copy may have newer data.
func MountableVolume(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolume {
	volume := NamedVolume(r, claim)
	if volume == nil || IsSealed(volume) || tables.HoldingTask(r, state.KeyOf(claim)) != nil {
		return nil
	}
	if volume.Spec.ClaimRef.UID != claim.UID && followVolumeName(r, claim) != volume {
		return nil
	}
	return volume
}

// PodsOnVolume returns the Pods that may be using a claim on the node of a volume. A Pod's nodeName can put it on
// another node, where it only waits.
func PodsOnVolume(r state.Reader, claim state.Key, volume *corev1.PersistentVolume) []*corev1.Pod {
	node := provision.VolumeNode(volume)
	return slices.DeleteFunc(PodsUsing(r, claim), func(pod *corev1.Pod) bool {
		return node != "" && pod.Spec.NodeName != node
	})
}

// updateLineage stores what a node reports about a known volume, if the store is behind. That is so after a snapshot
// was restored. If the volume has been sealed since, its claim must look for its volume again.
func updateLineage(tx *state.Txn, stored, reported *corev1.PersistentVolume) {
	updated := stored.DeepCopy()
	if object.VolumeGeneration(reported) <= object.VolumeGeneration(stored) {
		if lineage.AddLosses(updated, lineage.Losses(reported)...) {
			tx.Update(updated)
		}
		return
	}
	copyLineage(updated, reported)
	if IsSealed(updated) && updated.Spec.ClaimRef != nil {
		updated.Spec.ClaimRef.UID = ""
	}
	tx.Update(updated)
}
