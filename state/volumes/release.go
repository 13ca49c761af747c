package volumes

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RemoveClaim deletes a claim, which releases its volume. A claim that Pods use is only marked: controllers/volume
// deletes it when the last of them has ended.
func RemoveClaim(tx *state.Txn, claim *corev1.PersistentVolumeClaim, now time.Time) {
	if len(Users(tx, state.KeyOf(claim))) == 0 {
		tx.Delete(claim)
		return
	}
	if claim.DeletionTimestamp == nil {
		tx.Update(marked(claim, now))
	}
}

// RemoveVolume deletes the object of a declared volume. Its data stays. A volume that a claim has is only marked:
// controllers/volume deletes it when the claim is gone.
func RemoveVolume(tx *state.Txn, volume *corev1.PersistentVolume, now time.Time) {
	if !claimed(tx, volume) {
		tx.Delete(volume)
	} else if volume.DeletionTimestamp == nil {
		tx.Update(marked(volume, now))
	}
}

// marked returns a copy of an object with its deletion timestamp set.
func marked[T object.Object](o T, now time.Time) T {
	out := o.DeepCopyObject().(T)
	out.SetDeletionTimestamp(&metav1.Time{Time: now.Truncate(time.Second)})
	return out
}

// DeleteData orders a claim and its data to be deleted as soon as no Pod uses them. It returns false if there is no
// such data, or if the repository still declares the claim.
func DeleteData(tx *state.Txn, key state.Key, now time.Time) bool {
	if Declared(tx, key) { // even if the claim is missing, because it will be recreated
		return false
	}
	if claim, exists := state.Get[*corev1.PersistentVolumeClaim](tx, key); exists {
		RemoveClaim(tx, claim, now)
	}
	found := false
	for _, volume := range slices.Collect(state.ListBy(tx, tables.VolumesByClaim, key.String())) {
		found = Expire(tx, volume, object.Ordered, now) || found
	}
	return found
}

// Recall cancels the orders that DeleteData has given since a time, because their commits are being rolled back. It
// skips volumes whose deletion has begun. Times are whole seconds; an order from the same second is cancelled too,
// since it is safer to keep too much.
func Recall(tx *state.Txn, since time.Time) {
	for _, volume := range slices.Collect(state.List[*corev1.PersistentVolume](tx, "")) {
		at, ok := KeptUntil(volume)
		ordered := ok && volume.Annotations[object.UnwantedAnnotation] == object.Ordered
		if !ordered || at.Before(since) || beingDeleted(volume) {
			continue
		}
		wanted := volume.DeepCopy()
		delete(wanted.Annotations, object.UnwantedAnnotation)
		delete(wanted.Annotations, object.KeptUntilAnnotation)
		tx.Update(wanted)
	}
}

// Declared reports whether the repository declares a claim itself. Claims that a StatefulSet makes are not.
func Declared(r state.Reader, claim state.Key) bool {
	source := object.SourceName(object.KindFor[*corev1.PersistentVolumeClaim](), claim.Name)
	_, ok := state.Get[*object.Source](r, state.Key{Namespace: claim.Namespace, Name: source})
	return ok
}

// Ownerless reports whether a claim had owners and all of them are gone. An owner of an unknown kind counts as
// existing.
func Ownerless(r state.Reader, claim *corev1.PersistentVolumeClaim) bool {
	for i := range claim.OwnerReferences {
		if owner, known := tables.Owner(r, claim.Namespace, &claim.OwnerReferences[i]); owner != nil || !known {
			return false
		}
	}
	return len(claim.OwnerReferences) > 0
}

// Expire orders a volume's data to be deleted once its claim is gone. A new claim of the same name, such as a
// StatefulSet creates, gets a different volume. why is a value of object.UnwantedAnnotation. Expire returns false if
// there is no data to delete.
func Expire(tx *state.Txn, volume *corev1.PersistentVolume, why string, now time.Time) bool {
	if !object.MadeVolume(volume) || beingDeleted(volume) {
		return false
	}
	changed := volume.DeepCopy()
	SetKeptUntil(changed, now)
	metav1.SetMetaDataAnnotation(&changed.ObjectMeta, object.UnwantedAnnotation, why)
	tx.Update(changed)
	return true
}

// Unclaim resets a volume from an old snapshot so that it matches its claim by name, as if a node had just reported it.
// It drops the retention deadline and any deletion order, because the claim may have come back since.
func Unclaim(tx *state.Txn, volume *corev1.PersistentVolume) {
	free := volume.DeepCopy()
	for _, order := range []string{object.KeptUntilAnnotation, object.UnwantedAnnotation, object.EraseAnnotation} {
		delete(free.Annotations, order)
	}
	if free.Spec.ClaimRef != nil {
		free.Spec.ClaimRef.UID = ""
	}
	tx.Update(free)
}

// KeptUntil returns a released volume's retention deadline. ok is false if it has none yet, or is kept forever.
func KeptUntil(volume *corev1.PersistentVolume) (at time.Time, ok bool) {
	at, err := time.Parse(time.RFC3339, volume.Annotations[object.KeptUntilAnnotation])
	return at, err == nil
}

// SetKeptUntil sets the retention deadline of a released volume.
func SetKeptUntil(volume *corev1.PersistentVolume, at time.Time) {
	text := at.UTC().Truncate(time.Second).Format(time.RFC3339)
	metav1.SetMetaDataAnnotation(&volume.ObjectMeta, object.KeptUntilAnnotation, text)
}

// Erased records that a node has deleted its data of a volume. After the last node, it deletes the object.
func Erased(tx *state.Txn, volume *corev1.PersistentVolume, node string) {
	left := slices.DeleteFunc(object.VolumeNodes(volume), func(name string) bool { return name == node })
	if len(left) == 0 {
		tx.Delete(volume)
		return
	}
	changed := volume.DeepCopy()
	metav1.SetMetaDataAnnotation(&changed.ObjectMeta, object.NodesAnnotation, strings.Join(left, ","))
	tx.Update(changed)
}

// Awaited returns the nodes of a rebuilt cluster that have not rejoined yet. They may hold the data of any claim, so no
// claim may get a new or free volume until they rejoin or are removed.
func Awaited(r state.Reader) (nodes []string) {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return nil
	}
	for _, c := range cluster.Status.Conditions {
		if c.Type != object.Recovering {
			continue
		}
		for node := range state.List[*corev1.Node](r, "") {
			later := c.Status == metav1.ConditionFalse && node.CreationTimestamp.After(c.LastTransitionTime.Time)
			if !object.Joined(node) && !later {
				nodes = append(nodes, node.Name)
			}
		}
	}
	return nodes
}
