package volumes

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RemoveClaim deletes a claim, which releases its volume. A claim that Pods are using is only marked for deletion:
// controllers/volume deletes the claim when the last of those Pods has terminated.
func RemoveClaim(tx *state.Txn, claim *corev1.PersistentVolumeClaim, now time.Time) {
	if len(PodsUsing(tx, state.KeyOf(claim))) == 0 {
		tx.Delete(claim)
		return
	}
	if claim.DeletionTimestamp == nil {
		tx.Update(withDeletionTimestamp(claim, now))
	}
}

// RemoveVolume deletes the object of a declared volume. Its data is kept. A bound volume is only marked for deletion:
// controllers/volume deletes it when the claim is gone.
func RemoveVolume(tx *state.Txn, volume *corev1.PersistentVolume, now time.Time) {
	if !isClaimed(tx, volume) {
		tx.Delete(volume)
	} else if volume.DeletionTimestamp == nil {
		tx.Update(withDeletionTimestamp(volume, now))
	}
}

// withDeletionTimestamp returns a copy of an object with its deletion timestamp set.
func withDeletionTimestamp[T object.Object](o T, now time.Time) T {
	out := o.DeepCopyObject().(T)
	out.SetDeletionTimestamp(&metav1.Time{Time: now.Truncate(time.Second)})
	return out
}

// DeleteData marks a claim and its data to be deleted as soon as no Pod uses them. It returns false if there is no such
// data, or if the repository still declares the claim.
func DeleteData(tx *state.Txn, key state.Key, commit string, now time.Time) bool {
	if IsDeclared(tx, key) { // even if the claim is missing, because it will be recreated
		return false
	}
	if task := tables.Transfer(tx, key); task != nil && task.Spec.Commit != "" {
		CancelTask(tx, task, now) // It would wait for the next claim of this name.
	}
	if claim, exists := state.Get[*corev1.PersistentVolumeClaim](tx, key); exists {
		RemoveClaim(tx, claim, now)
	}
	found := false
	for _, volume := range slices.Collect(state.ListBy(tx, tables.VolumesByClaim, key.String())) {
		found = requestDeletion(tx, volume, commit, now) || found
		for _, name := range lineage.Replaced(volume) { // a copy from before a rename
			old, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: name})
			if ok && IsSealed(old) && !isClaimed(tx, old) && object.HistoryOf(old) == object.HistoryOf(volume) &&
				old.Spec.ClaimRef != nil && claimKey(old) != key {
				requestDeletion(tx, old, commit, now)
			}
		}
	}
	setDiscarded(tx, key) // even without a volume: the claim may be waiting for a restore
	return found
}

func requestDeletion(tx *state.Txn, volume *corev1.PersistentVolume, commit string, now time.Time) bool {
	marked := volume.DeepCopy()
	annotate(marked, deletedByAnnotation, commit)
	return Expire(tx, marked, provision.DeletionRequested, now)
}

// CancelDeletions cancels the deletions that DeleteData has requested since a given time, because their commits are
// being rolled back. It skips volumes whose deletion has begun. Times are whole seconds; a request from the same second
// is cancelled too, since it is safer to keep too much.
func CancelDeletions(tx *state.Txn, scope object.Scope, since time.Time) {
	for _, volume := range slices.Collect(state.List[*corev1.PersistentVolume](tx, "")) {
		deadline, _ := KeptUntil(volume)
		if IsDeletionPending(volume) && !deadline.Before(since) && scope.Covers(volume.Spec.ClaimRef.Namespace) {
			Keep(tx, volume.Name)
		}
	}
}

// IsDeclared reports whether the repository declares a claim itself. Claims that a StatefulSet creates do not count.
func IsDeclared(r state.Reader, claim state.Key) bool {
	return tables.Source(r, object.KindFor[*corev1.PersistentVolumeClaim](), claim) != nil
}

// Expire marks a volume's data to be deleted once its claim is gone. A new claim of the same name, such as one that a
// StatefulSet creates, gets a different volume. reason is a value of provision.PendingDeletionAnnotation. Expire
// returns false if there is no data to delete.
func Expire(tx *state.Txn, volume *corev1.PersistentVolume, reason string, now time.Time) bool {
	if !provision.IsProvisionedVolume(volume) || isBeingDeleted(volume) {
		return false
	}
	changed := volume.DeepCopy()
	SetKeptUntil(changed, now)
	metav1.SetMetaDataAnnotation(&changed.ObjectMeta, provision.PendingDeletionAnnotation, reason)
	tx.Update(changed)
	return true
}

// ResetClaim resets a volume from an old snapshot so that it matches its claim by name, as if a node had just reported
// it. It drops the retention deadline and any pending deletion, because the claim may have come back since.
func ResetClaim(tx *state.Txn, volume *corev1.PersistentVolume) {
	updated := volume.DeepCopy()
	ClearDeadline(updated)
	delete(updated.Annotations, provision.PendingDeletionAnnotation)
	delete(updated.Annotations, provision.EraseAnnotation)
	if updated.Spec.ClaimRef != nil {
		updated.Spec.ClaimRef.UID = ""
	}
	tx.Update(updated)
}

// KeptUntil returns a released volume's retention deadline. ok is false if it has none yet, or is kept forever.
func KeptUntil(volume *corev1.PersistentVolume) (at time.Time, ok bool) {
	at, err := time.Parse(time.RFC3339, volume.Annotations[provision.KeptUntilAnnotation])
	return at, err == nil
}

// SetKeptUntil sets the retention deadline of a released volume.
func SetKeptUntil(volume *corev1.PersistentVolume, at time.Time) {
	text := at.UTC().Truncate(time.Second).Format(time.RFC3339)
	metav1.SetMetaDataAnnotation(&volume.ObjectMeta, provision.KeptUntilAnnotation, text)
}

// MarkErased records that a node has deleted its copy of a volume's data. Once every node has done so, it deletes the
// PersistentVolume.
func MarkErased(tx *state.Txn, volume *corev1.PersistentVolume, node string) {
	remaining := slices.DeleteFunc(provision.VolumeNodes(volume), func(name string) bool { return name == node })
	if len(remaining) == 0 {
		tx.Delete(volume)
		return
	}
	changed := volume.DeepCopy()
	metav1.SetMetaDataAnnotation(&changed.ObjectMeta, provision.NodesAnnotation, strings.Join(remaining, ","))
	tx.Update(changed)
}

// LostNodeAdvice says how to end the wait for a node.
const LostNodeAdvice = "if the node is permanently gone, commit it as out-of-service with `mainstay node abandon NODE`"

// AwaitedNodes returns the nodes that were known when the store was created, and have not joined yet. They may hold the
// data of any claim, so no claim may get a new or free volume until they join, are removed, or are out of service.
func AwaitedNodes(r state.Reader) (nodes []string) {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return nil
	}
	for _, c := range cluster.Status.Conditions {
		if c.Type != object.Recovering {
			continue
		}
		for node := range state.List[*corev1.Node](r, "") {
			addedLater := c.Status == metav1.ConditionFalse && node.CreationTimestamp.After(c.LastTransitionTime.Time)
			if !object.NodeJoined(node) && !addedLater && !IsOutOfService(node) {
				nodes = append(nodes, node.Name)
			}
		}
	}
	return nodes
}
