package volume

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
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

// claimController returns the controller that binds claims that need not wait for a Pod, expands their volumes, and
// removes claims that are no longer needed.
func claimController() engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.Self[*corev1.PersistentVolumeClaim]),
		engine.EachMany(func(r state.Reader, volume *corev1.PersistentVolume, add func(state.Key)) {
			if ref := volume.Spec.ClaimRef; ref != nil {
				add(state.Key{Namespace: ref.Namespace, Name: ref.Name})
				for _, former := range tables.FormerClaims(volume) {
					add(former)
				}
				return
			}
			addUnboundClaims(r, add)
		}),
		engine.Any[*storagev1.StorageClass](engine.All[*corev1.PersistentVolumeClaim]), // each may now bind, or grow
		engine.OnDelete(func(_ state.Reader, task *object.VolumeTask, add func(state.Key)) {
			add(volumes.ClaimOfTask(task))
		}),
		engine.Any[*object.Cluster](addUnboundClaims),
		engine.EachMany(func(r state.Reader, node *corev1.Node, add func(state.Key)) {
			if !object.NodeJoined(node) { // a claim may have been waiting for this node
				addUnboundClaims(r, add)
			}
		}),
		engine.EachMany(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
			for volume, claim := range provision.Claims(pod) {
				if podstatus.PodFinished(pod) || volumes.EphemeralClaim(pod, volume) != nil {
					addWithSuccessors(r, state.Key{Namespace: pod.Namespace, Name: claim}, add)
				}
			}
		}),
		engine.EachMany(addImageClaims),
		engine.EachMany(addClaimsWithDatabases),
		engine.OnDelete(func(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
			eachClaim(pod, func(claim state.Key) { addWithSuccessors(r, claim, add) })
		}),
		engine.OnDelete(func(r state.Reader, claim *corev1.PersistentVolumeClaim, add func(state.Key)) {
			addWithSuccessors(r, state.KeyOf(claim), add)
		}),
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.OnDeleteKind(kind, addOwnedClaims))
	}
	return engine.Controller{
		Name:      "claims",
		Workers:   workers,
		Triggers:  triggers,
		Reconcile: reconcileClaim,
	}
}

// addUnboundClaims adds all claims without a volume.
func addUnboundClaims(r state.Reader, add func(state.Key)) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
		if claim.Spec.VolumeName == "" || claim.Status.Phase != corev1.ClaimBound {
			add(state.KeyOf(claim))
		}
	}
}

// addWithSuccessors adds a claim and, if it is gone, the claims that may be waiting for its volume.
func addWithSuccessors(r state.Reader, key state.Key, add func(state.Key)) {
	add(key)
	if _, exists := state.Get[*corev1.PersistentVolumeClaim](r, key); exists {
		return
	}
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, key.Namespace) {
		if claim.Status.Phase != corev1.ClaimBound {
			add(state.KeyOf(claim))
		}
	}
	for volume := range state.ListBy(r, tables.VolumesByClaim, key.String()) {
		for _, former := range tables.FormerClaims(volume) { // it may be in another namespace
			add(former)
		}
	}
}

// addOwnedClaims adds the claims that an object owns.
func addOwnedClaims(r state.Reader, owner object.Object, add func(state.Key)) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, owner.GetNamespace()) {
		if slices.ContainsFunc(claim.OwnerReferences, func(ref metav1.OwnerReference) bool {
			return ref.UID == owner.GetUID()
		}) {
			add(state.KeyOf(claim))
		}
	}
}

func reconcileClaim(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	syncImageClaim(tx, key, now)
	volumes.TrackImagePaths(tx, key, now)
	syncDatabaseMark(tx, key, now)
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](tx, key)
	if !ok {
		recreateEphemeral(tx, key)
		return 0, nil
	}
	if claim.DeletionTimestamp != nil || tables.AllOwnersDeleted(tx, claim) {
		deleteClaim(tx, claim, now)
		return 0, nil
	}
	if volume := volumes.BoundVolume(tx, claim); volume != nil {
		syncBound(tx, claim, volume, now)
		return 0, nil
	}
	bindClaim(tx, claim, now)
	return 0, nil
}

// deleteClaim deletes a claim once no Pod uses it. The data of an ephemeral volume is not kept.
func deleteClaim(tx *state.Txn, claim *corev1.PersistentVolumeClaim, now time.Time) {
	key := state.KeyOf(claim)
	volume := volumes.BoundVolume(tx, claim)
	if volume != nil && cancelLegacyDeletion(tx, volume, now) {
		return
	}
	if provision.IsEphemeral(claim) && len(volumes.PodsUsing(tx, key)) == 0 &&
		volume != nil && volume.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
		volumes.Expire(tx, volume, provision.DeletionWithPod, now)
	}
	volumes.RemoveClaim(tx, claim, now)
}

// bindClaim binds a claim to a volume, unless binding has to wait for a Pod.
func bindClaim(tx *state.Txn, claim *corev1.PersistentVolumeClaim, now time.Time) {
	if task := tables.Transfer(tx, state.KeyOf(claim)); task != nil && task.Spec.Commit != "" {
		return // No Pod may start with other data than the commit requests.
	}
	if reserved := volumes.ReservedVolume(tx, claim); reserved != nil {
		volumes.Bind(tx, claim, reserved, now)
		return
	}
	if claim.Spec.VolumeName != "" {
		markLost(tx, claim) // the volume that it names is missing
		return
	}
	class, _, ok := volumes.ClassOf(tx, claim)
	if !ok || !volumes.BindsImmediately(class) || len(volumes.AwaitedNodes(tx)) > 0 ||
		volumes.BlockedVolume(tx, claim) != nil || volumes.AwaitedData(tx, claim) != "" {
		return
	}
	if free := volumes.AvailableVolumes(tx, claim); len(free) > 0 {
		volumes.Bind(tx, claim, free[0], now)
	} else if volumes.CanProvision(class) && claim.Spec.Selector == nil {
		volumes.Provision(tx, claim, "", now)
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

// recreateEphemeral recreates the missing claim of an ephemeral volume if its Pod still exists. After a cluster
// rebuild, the node reports the Pod and the volume, but not the claim.
func recreateEphemeral(tx *state.Txn, key state.Key) {
	for _, pod := range volumes.PodsUsing(tx, key) {
		for volume, claim := range provision.Claims(pod) {
			if claim != key.Name || pod.DeletionTimestamp != nil {
				continue
			}
			if missing := volumes.EphemeralClaim(pod, volume); missing != nil {
				tx.Create(missing)
				return
			}
		}
	}
}

// syncBound marks the volume of a bound claim as Bound, and expands it if the claim requests more storage. While the
// volume's data is missing, the volume is Failed and the claim Lost.
func syncBound(tx *state.Txn, claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume, now time.Time) {
	if volumes.IsMissing(volume) {
		volumes.SetPhase(tx, volume, corev1.VolumeFailed, now)
		markLost(tx, claim)
		return
	}
	if claim.Status.Phase == corev1.ClaimLost {
		volumes.Bind(tx, claim, volume, now)
		return
	}
	volumes.SetPhase(tx, volume, corev1.VolumeBound, now)
	wanted := claim.Spec.Resources.Requests.Storage()
	if wanted.Cmp(*volume.Spec.Capacity.Storage()) <= 0 {
		removeCondition(tx, claim, corev1.PersistentVolumeClaimControllerResizeError)
		return
	}
	class, ok := volumes.Class(tx, provision.VolumeClass(volume))
	if !ok || !provision.IsProvisionedVolume(volume) || !ptr.Deref(class.AllowVolumeExpansion, false) {
		const text = "StorageClass %q does not support volume expansion: " +
			"set allowVolumeExpansion: true in the class, or request at most %s"
		setCondition(tx, claim, corev1.PersistentVolumeClaimControllerResizeError,
			fmt.Sprintf(text, provision.VolumeClass(volume), volume.Spec.Capacity.Storage()), now)
		return
	}
	larger := volume.DeepCopy()
	larger.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: *wanted}
	tx.Update(larger)
	if volume.Spec.CSI.Driver != provision.LocalVolumes { // the size is not enforced, so the node has nothing to do
		grown := *claim
		grown.Status.Capacity = larger.Spec.Capacity
		tx.SetStatus(&grown)
		return
	}
	setCondition(tx, claim, corev1.PersistentVolumeClaimFileSystemResizePending,
		"Waiting for the node to resize the file system; if online resize fails, (re-)start a pod to finish it", now)
}

// setCondition replaces all conditions of a claim with the given one.
func setCondition(
	tx *state.Txn, claim *corev1.PersistentVolumeClaim,
	condType corev1.PersistentVolumeClaimConditionType, message string, now time.Time,
) {
	for _, c := range claim.Status.Conditions {
		if c.Type == condType && c.Message == message {
			return
		}
	}
	changed := *claim
	changed.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{
		Type:               condType,
		Status:             corev1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		Message:            message,
	}}
	tx.SetStatus(&changed)
}

// removeCondition removes a condition from a claim.
func removeCondition(
	tx *state.Txn, claim *corev1.PersistentVolumeClaim, condType corev1.PersistentVolumeClaimConditionType,
) {
	matches := func(c corev1.PersistentVolumeClaimCondition) bool { return c.Type == condType }
	if !slices.ContainsFunc(claim.Status.Conditions, matches) {
		return
	}
	changed := *claim
	changed.Status.Conditions = slices.DeleteFunc(slices.Clone(claim.Status.Conditions), matches)
	tx.SetStatus(&changed)
}
