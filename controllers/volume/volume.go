// Package volume binds claims that need not wait for a Pod, retains the data of released volumes, and instructs nodes
// to delete that data when its retention period ends. No other package requests that deletion. The scheduler binds all
// other claims, with the same functions of cluster/volumes. Start at Controllers.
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
	// minRetention is the shortest time for which data is kept. If a removed claim is declared again while its Pod is
	// still terminating, the claim is deleted with the Pod and recreated a moment later. The data must survive that
	// gap.
	minRetention = time.Minute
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
			engine.OnDelete(func(r state.Reader, node *corev1.Node, add func(state.Key)) {
				engine.AddKeys(state.ListBy(r, tables.VolumesToErase, node.Name), add)
			}),
		},
		Reconcile: reconcileVolume,
	}
}

// eachClaim calls visit for the key of each claim that a Pod uses.
func eachClaim(pod *corev1.Pod, visit func(state.Key)) {
	for _, claim := range provision.Claims(pod) {
		visit(state.Key{Namespace: pod.Namespace, Name: claim})
	}
}

// reconcileVolume writes the phase of a volume. It keeps the data of a released volume for the configured period, then
// requests its deletion.
func reconcileVolume(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	volume, ok := state.Get[*corev1.PersistentVolume](tx, key)
	if !ok {
		return 0, nil
	}
	claim := volumes.ClaimOf(tx, volume)
	switch {
	case volume.Annotations[provision.EraseAnnotation] == "true":
		deleteIfErased(tx, volume)
	case claim != nil && claim.Spec.VolumeName == volume.Name:
		// The claim controller completes the binding if necessary.
	case volume.DeletionTimestamp != nil: // removed from Git, and no longer in use
		tx.Delete(volume)
	case volume.Spec.ClaimRef == nil, !provision.IsProvisionedVolume(volume) && volume.Spec.ClaimRef.UID == "":
		volumes.SetPhase(tx, volume, corev1.VolumeAvailable, now)
	case claim != nil && willBind(tx, volume, claim), volumes.ReturnsToFormerClaim(tx, volume):
	default:
		return releaseVolume(tx, volume, claim == nil, now), nil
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

// releaseVolume marks a volume as Released and returns when to check it again. The data is deleted once the retention
// period is over and no Pod uses it. Deletion also waits while the active revision may be rolled back, because a
// rollback could restore the claim, and while the volume has writes that its claim has lost.
// Even if claimGone is true, Pods may still be using the volume.
func releaseVolume(tx *state.Txn, volume *corev1.PersistentVolume, claimGone bool, now time.Time) time.Duration {
	until, hasDeadline := volumes.KeptUntil(volume)
	retained := volume.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete
	// If this store has never seen the claim, as after a rebuild, there is no evidence that anyone removed it.
	unseen := volume.Spec.ClaimRef.UID == "" && !isReplaced(tx, volume)
	if !provision.IsProvisionedVolume(volume) || (retained || unseen) && !hasDeadline {
		volumes.SetPhase(tx, volume, corev1.VolumeReleased, now)
		return 0
	}
	changed := volume.DeepCopy()
	if !hasDeadline {
		until = now.Add(retentionPeriod(tx))
		volumes.SetKeptUntil(changed, until)
	}
	remaining := until.Sub(now)
	ref := volume.Spec.ClaimRef
	inUse := claimGone && len(volumes.PodsUsing(tx, state.Key{Namespace: ref.Namespace, Name: ref.Name})) > 0
	switch {
	case remaining > 0 || inUse:
	case neededForRollback(tx, volume), volumes.HasLostWrites(tx, volume), claimGone && neededByStatefulSet(tx, volume):
		remaining = recheckInterval
	default:
		metav1.SetMetaDataAnnotation(&changed.ObjectMeta, provision.EraseAnnotation, "true")
		volumes.DiscardExpired(tx, volume)
	}
	tx.Update(changed)
	volumes.SetPhase(tx, changed, corev1.VolumeReleased, now)
	return max(remaining, 0)
}

// isReplaced reports whether a claim is bound to a volume that has replaced this one.
func isReplaced(r state.Reader, volume *corev1.PersistentVolume) bool {
	newer := volumes.Replacement(r, volume)
	return newer != nil && volumes.BoundClaim(r, newer.Name) != nil
}

// neededForRollback reports whether the claim of a volume may be declared again without a new commit.
func neededForRollback(r state.Reader, volume *corev1.PersistentVolume) bool {
	cluster := tables.Cluster(r)
	if cluster == nil || volume.Annotations[provision.PendingDeletionAnnotation] == provision.DeletionWithPod {
		return false
	}
	active, ok := state.Get[*object.Revision](r, state.Key{Name: cluster.Status.Revision})
	return ok && active.CanRollBack()
}

// neededByStatefulSet reports whether a StatefulSet will recreate the volume's claim. A StatefulSet creates each Pod's
// claims just before the Pod, often one Pod at a time. That may take longer than the retention period. The data of Pods
// that a scale-down removed is kept too, unless the retention policy deletes their claims.
func neededByStatefulSet(r state.Reader, volume *corev1.PersistentVolume) bool {
	claim := volume.Spec.ClaimRef
	prefix, ordinal, ok := object.SplitOrdinal(claim.Name)
	if !ok || volume.Annotations[provision.PendingDeletionAnnotation] != "" {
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

// retentionPeriod returns the configured retention period for released volumes, but at least minRetention.
func retentionPeriod(r state.Reader) time.Duration {
	period := provision.DefaultKeepVolumes
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.KeepVolumes != nil {
		period = cluster.Spec.KeepVolumes.Duration
	}
	return max(period, minRetention)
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
