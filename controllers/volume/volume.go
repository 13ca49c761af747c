// Package volume binds claims that need not wait for a Pod, retains the data of released volumes, and instructs nodes
// to delete that data when its retention period ends. No other package requests that deletion. The scheduler binds all
// other claims, with the same functions of cluster/volumes. Start at Controllers and Expirer.
package volume

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	workers = 4
	// recheckInterval is how often a postponed deletion checks whether the volume's claim may still return.
	recheckInterval = 10 * time.Second
)

// Controllers returns the controllers of this package.
func Controllers() []engine.Controller {
	return []engine.Controller{claimController(), volumeController(), classController()}
}

// volumeController returns the controller that handles volumes without a claim.
func volumeController() engine.Controller {
	addVolumesOfClaim := func(r state.Reader, claim state.Key, add func(state.Key)) {
		engine.AddKeys(state.ListBy(r, tables.VolumesByClaim, claim.String()), add)
		engine.AddKeys(state.ListBy(r, tables.VolumesByFormerClaim, claim.String()), add)
	}
	return engine.Controller{
		Name:    "volumes",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.Each(engine.Self[*corev1.PersistentVolume]),
			engine.EachMany(func(r state.Reader, claim *corev1.PersistentVolumeClaim, add func(state.Key)) {
				addVolumesOfClaim(r, state.KeyOf(claim), add)
				if claim.Spec.VolumeName != "" {
					add(state.Key{Name: claim.Spec.VolumeName})
				}
			}),
			engine.EachMany(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
				if podstatus.PodFinished(pod) {
					eachClaim(pod, func(claim state.Key) { addVolumesOfClaim(r, claim, add) })
				}
			}),
			engine.OnDelete(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
				eachClaim(pod, func(claim state.Key) { addVolumesOfClaim(r, claim, add) })
			}),
			engine.Any[*object.Cluster](addReleasedVolumes), // spec.keepVolumes may have changed
			engine.OnDelete(func(r state.Reader, node *corev1.Node, add func(state.Key)) {
				engine.AddKeys(state.ListBy(r, tables.VolumesToErase, node.Name), add)
			}),
		},
		Reconcile: reconcileVolume,
	}
}

func addReleasedVolumes(r state.Reader, add func(state.Key)) {
	for volume := range state.List[*corev1.PersistentVolume](r, "") {
		if volume.Status.Phase == corev1.VolumeReleased {
			add(state.KeyOf(volume))
		}
	}
}

// eachClaim calls visit for the key of each claim that a Pod uses.
func eachClaim(pod *corev1.Pod, visit func(state.Key)) {
	for _, claim := range provision.Claims(pod) {
		visit(state.Key{Namespace: pod.Namespace, Name: claim})
	}
}

// reconcileVolume writes the phase of a volume. It keeps the data of a released volume.
func reconcileVolume(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	volume, ok := state.Get[*corev1.PersistentVolume](tx, key)
	if !ok || cancelLegacyDeletion(tx, volume, now) {
		return 0, nil
	}
	claim := volumes.ClaimOf(tx, volume)
	switch {
	case volume.Annotations[provision.EraseAnnotation] == "true":
		deleteIfErased(tx, volume)
	case claim != nil && claim.Spec.VolumeName == volume.Name:
		volumes.RecordFormat(tx, claim, volume) // The claim controller completes the binding if necessary.
	case volume.DeletionTimestamp != nil: // removed from Git, and no longer in use
		tx.Delete(volume)
	case volume.Spec.ClaimRef == nil, !provision.IsProvisionedVolume(volume) && volume.Spec.ClaimRef.UID == "":
		volumes.SetPhase(tx, volume, corev1.VolumeAvailable, now)
	case claim != nil && willBind(tx, volume, claim), volumes.ReturnsToFormerClaim(tx, volume):
	case provision.IsOfEphemeralNamespace(volume) && !isDeletedWithPod(volume):
		volumes.Expire(tx, volume, provision.DeletionWithPod, now)
	default:
		return releaseVolume(tx, volume, now), nil
	}
	return 0, nil
}

// willBind reports whether the claim is unbound and about to be bound to this volume.
func willBind(r state.Reader, volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) bool {
	if claim.Spec.VolumeName != "" {
		return false
	}
	reserved := volumes.ReservedVolume(r, claim)
	return reserved != nil && reserved.Name == volume.Name
}

// releaseVolume marks a volume as Released, sets its retention deadline, and returns when to check it again. It deletes
// only data whose deletion was requested. Expirer deletes the rest.
func releaseVolume(tx *state.Txn, volume *corev1.PersistentVolume, now time.Time) (recheck time.Duration) {
	_, hasDeadline := volumes.KeptUntil(volume)
	// If this store has never seen the claim, as after a rebuild, there is no evidence that anyone removed it.
	unseen := volume.Spec.ClaimRef.UID == "" && !isReplaced(tx, volume)
	changed := volume.DeepCopy()
	switch {
	case volumes.IsKeptForever(tx, tables.Cluster(tx), volume):
		volumes.ClearDeadline(changed)
	case volume.Annotations[provision.PendingDeletionAnnotation] == "":
		if !hasDeadline && !unseen {
			volumes.SetKeptUntil(changed, now.Add(volumes.RetentionPeriod(tx)))
		}
	case isInUse(tx, volume):
	case neededForRollback(tx, volume):
		recheck = recheckInterval
	default:
		scope := tables.ScopeOf(tx, tables.RevisionIn(tx, volume.Spec.ClaimRef.Namespace))
		if !isDeletedWithPod(volume) && tables.HasLastGood(tx, scope) {
			tx.Require(tables.Cluster(tx))   // the next commit needs its own LastGood objects
			tables.DeleteLastGood(tx, scope) // a commit that fails later cannot be rolled back without the data
		}
		erase(tx, changed)
	}
	tx.Update(changed)
	volumes.SetPhase(tx, changed, corev1.VolumeReleased, now)
	return recheck
}

// isInUse reports whether Pods still use a volume whose claim is gone.
func isInUse(r state.Reader, volume *corev1.PersistentVolume) bool {
	claim := state.Key{Namespace: volume.Spec.ClaimRef.Namespace, Name: volume.Spec.ClaimRef.Name}
	return volumes.ClaimOf(r, volume) == nil && len(volumes.PodsUsing(r, claim)) > 0
}

// erase changes a volume so that its nodes delete the data. The caller stores it.
func erase(tx *state.Txn, volume *corev1.PersistentVolume) {
	volumes.DiscardExpired(tx, volume)
	metav1.SetMetaDataAnnotation(&volume.ObjectMeta, provision.EraseAnnotation, "true")
}

// isReplaced reports whether a claim is bound to a volume that has replaced this one.
func isReplaced(r state.Reader, volume *corev1.PersistentVolume) bool {
	newer := volumes.Replacement(r, volume)
	return newer != nil && volumes.BoundClaim(r, newer.Name) != nil
}

// neededForRollback reports whether the claim of a volume may be declared again without a new commit, or the commit
// that deletes its data may be undone.
func neededForRollback(r state.Reader, volume *corev1.PersistentVolume) bool {
	mayReturn := tables.RevisionIn(r, volume.Spec.ClaimRef.Namespace).CanRollBack()
	return !isDeletedWithPod(volume) && (mayReturn || tables.ActiveRevision(r, "").CanRollBack())
}

func isDeletedWithPod(volume *corev1.PersistentVolume) bool {
	return volume.Annotations[provision.PendingDeletionAnnotation] == provision.DeletionWithPod
}

// neededByStatefulSet reports whether a StatefulSet will recreate the volume's claim. A StatefulSet creates each Pod's
// claims just before the Pod, often one Pod at a time. That may take longer than the retention period. The data of Pods
// that a scale-down removed is kept too, unless the retention policy deletes their claims.
func neededByStatefulSet(r state.Reader, volume *corev1.PersistentVolume) bool {
	claim := volume.Spec.ClaimRef
	prefix, ordinal, ok := object.SplitOrdinal(claim.Name)
	if !ok || volumes.ClaimOf(r, volume) != nil {
		return false
	}
	for set := range state.List[*appsv1.StatefulSet](r, claim.Namespace) {
		index := ordinal - object.FirstOrdinal(set)
		surplus := index < 0 || index >= int(ptr.Deref(set.Spec.Replicas, 1))
		policy := set.Spec.PersistentVolumeClaimRetentionPolicy
		if surplus && policy != nil && policy.WhenScaled == appsv1.DeletePersistentVolumeClaimRetentionPolicyType {
			continue
		}
		for i := range set.Spec.VolumeClaimTemplates {
			if set.Spec.VolumeClaimTemplates[i].Name+"-"+set.Name == prefix {
				return true
			}
		}
	}
	return false
}

// deleteIfErased deletes a volume once no node has its data. Nodes that have left the cluster are ignored: if such a
// node returns with the data, it reports the volume, and the volume is recreated.
func deleteIfErased(tx *state.Txn, volume *corev1.PersistentVolume) {
	for _, node := range provision.VolumeNodes(volume) {
		if _, exists := state.Get[*corev1.Node](tx, state.Key{Name: node}); exists {
			return
		}
	}
	tx.Delete(volume)
}
