package volume

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// claims returns the controller that binds claims that need not wait for a Pod, grows their volumes, and removes claims
// that are no longer needed.
func claims() engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.Self[*corev1.PersistentVolumeClaim]),
		engine.EachMany(func(r state.Reader, volume *corev1.PersistentVolume, add func(state.Key)) {
			if ref := volume.Spec.ClaimRef; ref != nil {
				add(state.Key{Namespace: ref.Namespace, Name: ref.Name})
				return
			}
			unbound(r, add)
		}),
		engine.EachMany(func(r state.Reader, _ *storagev1.StorageClass, add func(state.Key)) { unbound(r, add) }),
		engine.EachMany(func(r state.Reader, _ *object.Cluster, add func(state.Key)) { unbound(r, add) }),
		engine.EachMany(func(r state.Reader, node *corev1.Node, add func(state.Key)) {
			if !object.Joined(node) { // a claim may have waited for it
				unbound(r, add)
			}
		}),
		engine.EachMany(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
			for volume, claim := range object.Claims(pod) {
				if object.PodFinished(pod) || volumes.Ephemeral(pod, volume) != nil {
					add(state.Key{Namespace: pod.Namespace, Name: claim})
				}
			}
		}),
		engine.OnDelete(func(_ state.Reader, pod *corev1.Pod, add func(state.Key)) { eachClaim(pod, add) }),
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.OnDeleteKind(kind, ownedBy))
	}
	return engine.Controller{
		Name:      "claims",
		Workers:   workers,
		Triggers:  triggers,
		Reconcile: reconcileClaim,
	}
}

// unbound adds all claims without a volume.
func unbound(r state.Reader, add func(state.Key)) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
		if claim.Spec.VolumeName == "" || claim.Status.Phase != corev1.ClaimBound {
			add(state.KeyOf(claim))
		}
	}
}

// ownedBy adds the claims that an object owns.
func ownedBy(r state.Reader, owner object.Object, add func(state.Key)) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, owner.GetNamespace()) {
		if slices.ContainsFunc(claim.OwnerReferences, func(ref metav1.OwnerReference) bool {
			return ref.UID == owner.GetUID()
		}) {
			add(state.KeyOf(claim))
		}
	}
}

func reconcileClaim(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](tx, key)
	if !ok {
		recreateEphemeral(tx, key)
		return 0, nil
	}
	if claim.DeletionTimestamp != nil || volumes.Ownerless(tx, claim) {
		remove(tx, claim, now)
		return 0, nil
	}
	if volume := volumes.Bound(tx, claim); volume != nil {
		syncBound(tx, claim, volume, now)
		return 0, nil
	}
	bind(tx, claim, now)
	return 0, nil
}

// remove deletes a claim once no Pod uses it. The data of an ephemeral volume is not kept.
func remove(tx *state.Txn, claim *corev1.PersistentVolumeClaim, now time.Time) {
	key := state.KeyOf(claim)
	volume := volumes.Bound(tx, claim)
	if claim.Annotations[object.EphemeralAnnotation] == "true" && len(volumes.Users(tx, key)) == 0 &&
		volume != nil && volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
		volumes.Expire(tx, volume, object.Ephemeral, now)
	}
	volumes.RemoveClaim(tx, claim, now)
}

// bind gives a claim its volume, if that need not wait for a Pod.
func bind(tx *state.Txn, claim *corev1.PersistentVolumeClaim, now time.Time) {
	if own := volumes.Own(tx, claim); own != nil {
		volumes.Bind(tx, claim, own, now)
		return
	}
	if claim.Spec.VolumeName != "" {
		markLost(tx, claim) // the volume that it names is missing
		return
	}
	class, _, ok := volumes.ClassOf(tx, claim)
	if !ok || !volumes.Immediate(class) || len(volumes.Awaited(tx)) > 0 {
		return
	}
	if free := volumes.Free(tx, claim); len(free) > 0 {
		volumes.Bind(tx, claim, free[0], now)
	} else if volumes.Makes(class) && claim.Spec.Selector == nil {
		volumes.Make(tx, claim, "", now)
	}
}

// markLost moves a Bound claim to the phase Lost. The claim is bound again if its volume comes back.
func markLost(tx *state.Txn, claim *corev1.PersistentVolumeClaim) {
	if claim.Status.Phase != corev1.ClaimBound {
		return
	}
	lost := *claim
	lost.Status.Phase = corev1.ClaimLost
	tx.SetStatus(&lost)
}

// recreateEphemeral recreates the missing claim of an ephemeral volume if its Pod still exists. A rebuilt cluster
// learns of the Pod and the volume from their node, but not of the claim.
func recreateEphemeral(tx *state.Txn, key state.Key) {
	for _, pod := range volumes.Users(tx, key) {
		for volume, claim := range object.Claims(pod) {
			if claim != key.Name || pod.DeletionTimestamp != nil {
				continue
			}
			if missing := volumes.Ephemeral(pod, volume); missing != nil {
				tx.Create(missing)
				return
			}
		}
	}
}

// syncBound marks the volume of a bound claim as Bound, and expands it if the claim requests more storage.
func syncBound(tx *state.Txn, claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume, now time.Time) {
	volumes.SetPhase(tx, volume, corev1.VolumeBound, now)
	wanted := claim.Spec.Resources.Requests.Storage()
	if wanted.Cmp(*volume.Spec.Capacity.Storage()) <= 0 {
		removeCondition(tx, claim, corev1.PersistentVolumeClaimControllerResizeError)
		return
	}
	class, ok := volumes.Class(tx, object.VolumeClass(volume))
	if !ok || !object.MadeVolume(volume) || !ptr.Deref(class.AllowVolumeExpansion, false) {
		const text = "volumes of class %q do not grow: " +
			"set allowVolumeExpansion: true in the class, or ask for no more than %s"
		setCondition(tx, claim, corev1.PersistentVolumeClaimControllerResizeError,
			fmt.Sprintf(text, object.VolumeClass(volume), volume.Spec.Capacity.Storage()), now)
		return
	}
	larger := volume.DeepCopy()
	larger.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: *wanted}
	tx.Update(larger)
	if volume.Spec.CSI.Driver != object.LocalVolumes { // the size is not enforced, so the node has nothing to do
		grown := *claim
		grown.Status.Capacity = larger.Spec.Capacity
		tx.SetStatus(&grown)
		return
	}
	setCondition(tx, claim, corev1.PersistentVolumeClaimFileSystemResizePending,
		"the volume grows now, or, if the kernel refuses that, when its node next starts a Pod that uses it", now)
}

// setCondition replaces all conditions of a claim with the given one.
func setCondition(
	tx *state.Txn, claim *corev1.PersistentVolumeClaim,
	of corev1.PersistentVolumeClaimConditionType, message string, now time.Time,
) {
	for _, c := range claim.Status.Conditions {
		if c.Type == of && c.Message == message {
			return
		}
	}
	changed := *claim
	changed.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{
		Type:               of,
		Status:             corev1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		Message:            message,
	}}
	tx.SetStatus(&changed)
}

// removeCondition removes a condition from a claim.
func removeCondition(tx *state.Txn, claim *corev1.PersistentVolumeClaim, of corev1.PersistentVolumeClaimConditionType) {
	is := func(c corev1.PersistentVolumeClaimCondition) bool { return c.Type == of }
	if !slices.ContainsFunc(claim.Status.Conditions, is) {
		return
	}
	changed := *claim
	changed.Status.Conditions = slices.DeleteFunc(slices.Clone(claim.Status.Conditions), is)
	tx.SetStatus(&changed)
}
