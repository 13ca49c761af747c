// Package volume binds claims that need not wait for a Pod, retains the data of released volumes, and orders nodes to
// delete that data when its retention period ends. No other package gives that order. The scheduler binds all other
// claims, with the same functions of state/volumes. Start at Controllers.
package volume

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

const (
	workers = 4
	// minRetention is the shortest time for which data is kept. A claim that is declared again while its Pod is
	// stopping is deleted with the Pod and recreated a moment later.
	minRetention = time.Minute
	// recheckInterval is how often a postponed deletion checks whether the volume's claim may still return.
	recheckInterval = 10 * time.Second
)

// Controllers returns the controllers of this package.
func Controllers() []engine.Controller {
	return []engine.Controller{claims(), retention(), classes()}
}

// retention returns the controller that handles volumes without a claim.
func retention() engine.Controller {
	ofClaim := func(r state.Reader, claim state.Key, add func(state.Key)) {
		for volume := range state.ListBy(r, tables.VolumesByClaim, claim.String()) {
			add(state.KeyOf(volume))
		}
	}
	return engine.Controller{
		Name:    "volumes",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.Each(engine.Self[*corev1.PersistentVolume]),
			engine.EachMany(func(r state.Reader, claim *corev1.PersistentVolumeClaim, add func(state.Key)) {
				ofClaim(r, state.KeyOf(claim), add)
				if claim.Spec.VolumeName != "" {
					add(state.Key{Name: claim.Spec.VolumeName})
				}
			}),
			engine.EachMany(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
				if object.PodFinished(pod) {
					eachClaim(pod, func(claim state.Key) { ofClaim(r, claim, add) })
				}
			}),
			engine.OnDelete(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
				eachClaim(pod, func(claim state.Key) { ofClaim(r, claim, add) })
			}),
			engine.OnDelete(func(r state.Reader, node *corev1.Node, add func(state.Key)) {
				for volume := range state.ListBy(r, tables.DoomedVolumes, node.Name) {
					add(state.KeyOf(volume))
				}
			}),
		},
		Reconcile: reconcileVolume,
	}
}

// eachClaim calls visit for the key of each claim that a Pod uses.
func eachClaim(pod *corev1.Pod, visit func(state.Key)) {
	for _, claim := range object.Claims(pod) {
		visit(state.Key{Namespace: pod.Namespace, Name: claim})
	}
}

// reconcileVolume writes the phase of a volume. It keeps the data of a released volume for the configured period, then
// orders its deletion.
func reconcileVolume(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	volume, ok := state.Get[*corev1.PersistentVolume](tx, key)
	if !ok {
		return 0, nil
	}
	claim := volumes.Claim(tx, volume)
	switch {
	case volume.Annotations[object.EraseAnnotation] == "true":
		forget(tx, volume)
	case claim != nil && claim.Spec.VolumeName == volume.Name:
		// The claim controller completes the binding if necessary.
	case volume.DeletionTimestamp != nil: // declared once, and no longer in use
		tx.Delete(volume)
	case volume.Spec.ClaimRef == nil, !object.MadeVolume(volume) && volume.Spec.ClaimRef.UID == "":
		volumes.SetPhase(tx, volume, corev1.VolumeAvailable, now)
	case claim != nil && isFor(tx, volume, claim):
	default:
		return release(tx, volume, claim == nil, now), nil
	}
	return 0, nil
}

// isFor reports whether the claim is unbound and about to be bound to this volume.
func isFor(r state.Reader, volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) bool {
	if claim.Spec.VolumeName != "" {
		return false
	}
	own := volumes.Own(r, claim)
	return own != nil && own.Name == volume.Name
}

// release marks a volume as Released and returns when to check it again. The data is deleted once the retention period
// is over and no Pod uses it. Deletion also waits while the revision in force may be rolled back, which could restore
// the claim. lost means that the claim is gone; Pods may then still be using the volume.
func release(tx *state.Txn, volume *corev1.PersistentVolume, lost bool, now time.Time) time.Duration {
	until, decided := volumes.KeptUntil(volume)
	retained := volume.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete
	// If this store has never seen the claim, as after a rebuild, there is no evidence that anyone removed it.
	unseen := volume.Spec.ClaimRef.UID == ""
	if !object.MadeVolume(volume) || (retained || unseen) && !decided {
		volumes.SetPhase(tx, volume, corev1.VolumeReleased, now)
		return 0
	}
	changed := volume.DeepCopy()
	if !decided {
		until = now.Add(keepFor(tx))
		volumes.SetKeptUntil(changed, until)
	}
	left := until.Sub(now)
	ref := volume.Spec.ClaimRef
	used := lost && len(volumes.Users(tx, state.Key{Namespace: ref.Namespace, Name: ref.Name})) > 0
	switch {
	case left > 0 || used:
	case mayReturn(tx, volume), lost && isAwaited(tx, volume):
		left = recheckInterval
	default:
		metav1.SetMetaDataAnnotation(&changed.ObjectMeta, object.EraseAnnotation, "true")
	}
	tx.Update(changed)
	volumes.SetPhase(tx, changed, corev1.VolumeReleased, now)
	return max(left, 0)
}

// mayReturn reports whether the claim of a volume may be declared again without a new commit.
func mayReturn(r state.Reader, volume *corev1.PersistentVolume) bool {
	cluster := tables.Cluster(r)
	if cluster == nil || volume.Annotations[object.UnwantedAnnotation] == object.Ephemeral {
		return false
	}
	inForce, ok := state.Get[*object.Revision](r, state.Key{Name: cluster.Status.Revision})
	return ok && inForce.MayBeTakenBack()
}

// isAwaited reports whether a StatefulSet will recreate the volume's claim. A StatefulSet creates each Pod's claims
// just before the Pod, often one Pod at a time, which may take longer than the retention period. The data of Pods that
// were scaled away is awaited too, unless the retention policy deletes their claims.
func isAwaited(r state.Reader, volume *corev1.PersistentVolume) bool {
	claim := volume.Spec.ClaimRef
	prefix, ordinal, ok := object.SplitOrdinal(claim.Name)
	if !ok || volume.Annotations[object.UnwantedAnnotation] != "" {
		return false
	}
	for set := range state.List[*appsv1.StatefulSet](r, claim.Namespace) {
		place := ordinal - object.FirstOrdinal(set)
		surplus := place < 0 || place >= int(ptr.Deref(set.Spec.Replicas, 1))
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

// keepFor returns the configured retention period for released volumes, but at least minRetention.
func keepFor(r state.Reader) time.Duration {
	keep := object.KeepVolumes
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.KeepVolumes != nil {
		keep = cluster.Spec.KeepVolumes.Duration
	}
	return max(keep, minRetention)
}

// forget deletes a volume once no node has its data. Nodes that have left the cluster are ignored: if one returns with
// data, it reports the volume, which is then recreated.
func forget(tx *state.Txn, volume *corev1.PersistentVolume) {
	for _, node := range object.VolumeNodes(volume) {
		if _, exists := state.Get[*corev1.Node](tx, state.Key{Name: node}); exists {
			return
		}
	}
	tx.Delete(volume)
}
