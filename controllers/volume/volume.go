// Package volume binds claims that need not wait for a Pod, keeps the data of released volumes, and orders nodes to
// delete it when its time has come. Nothing else gives that order. The scheduler binds all other claims, by the same
// functions of state/volumes. Start at Controllers.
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
	// leastKept is how long data is kept at least. A claim that is declared again while its Pod stops goes with the Pod
	// and comes back a moment later.
	leastKept = time.Minute
	// lookAgain is how often data that is to be deleted waits for the revision in force.
	lookAgain = 10 * time.Second
)

// Controllers returns the controllers of this package.
func Controllers() []engine.Controller {
	return []engine.Controller{claims(), kept(), classes()}
}

// kept returns the controller that decides what becomes of a volume without its claim.
func kept() engine.Controller {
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
		Reconcile: keep,
	}
}

// eachClaim calls visit for the key of each claim that a Pod uses.
func eachClaim(pod *corev1.Pod, visit func(state.Key)) {
	for _, claim := range object.Claims(pod) {
		visit(state.Key{Namespace: pod.Namespace, Name: claim})
	}
}

// keep writes the phase of a volume. It keeps the data of a released one as long as the repository says, then has it
// deleted.
func keep(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	volume, ok := state.Get[*corev1.PersistentVolume](tx, key)
	if !ok {
		return 0, nil
	}
	claim := volumes.Claim(tx, volume)
	switch {
	case volume.Annotations[object.EraseAnnotation] == "true":
		forget(tx, volume)
	case claim != nil && claim.Spec.VolumeName == volume.Name:
		// Its claim's controller binds it, if that is still to be done.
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

// isFor reports whether an unbound claim is about to get a volume.
func isFor(r state.Reader, volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) bool {
	if claim.Spec.VolumeName != "" {
		return false
	}
	own := volumes.Own(r, claim)
	return own != nil && own.Name == volume.Name
}

// release marks a volume as released and returns when to look at it again. Its data is deleted when the time for which
// it is kept is over and no Pod uses it any more. lost means that its claim is gone: then Pods may still use it. While
// the revision in force may be taken back, its claim may return.
func release(tx *state.Txn, volume *corev1.PersistentVolume, lost bool, now time.Time) time.Duration {
	until, decided := volumes.KeptUntil(volume)
	retained := volume.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete
	// If this store has never seen the claim, as after a rebuild, nothing says that anybody has removed it.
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
		left = lookAgain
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

// isAwaited reports whether a StatefulSet will make the volume's claim again. It makes the claims of each Pod just
// before it starts the Pod, often one after the other, so that may take longer than the data is kept. Unless
// scaling down deletes its claims, it also counts on the data of Pods that it does not want now.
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

// keepFor returns how long the data of a released volume is kept: as long as the repository says.
func keepFor(r state.Reader) time.Duration {
	keep := object.KeepVolumes
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.KeepVolumes != nil {
		keep = cluster.Spec.KeepVolumes.Duration
	}
	return max(keep, leastKept)
}

// forget deletes a volume whose data no node has any more. Nodes that have left the cluster do not count: if one comes
// back with data, it reports that, and the volume is taken in again.
func forget(tx *state.Txn, volume *corev1.PersistentVolume) {
	for _, node := range object.VolumeNodes(volume) {
		if _, exists := state.Get[*corev1.Node](tx, state.Key{Name: node}); exists {
			return
		}
	}
	tx.Delete(volume)
}
