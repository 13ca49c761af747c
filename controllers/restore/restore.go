// Package restore starts a Restore or a Clone for each claim that lacks its data, and cancels it when the claim needs
// something else. volumes.WantedTransfer decides, and controllers/volumetask runs the tasks. It never touches a
// transfer that a commit has requested. It also detects lost data. Start at reconcile.
package restore

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/datasource"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	component    = "restore-controller"
	reasonFailed = "VolumeRestoreFailed"
)

// Controller returns the controller. It has one key: claims depend on claims of other namespaces, and those of one Pod
// should get their tasks together.
func Controller() engine.Controller {
	all := state.Key{Name: "claims"}
	return engine.Controller{
		Name: "restores",
		Triggers: []engine.Trigger{
			engine.Each(engine.FixedKey[*corev1.PersistentVolumeClaim](all)),
			engine.Each(engine.FixedKey[*corev1.PersistentVolume](all)),
			engine.Each(engine.FixedKey[*storagev1.StorageClass](all)),
			engine.Each(engine.FixedKey[*corev1.Node](all)),
			engine.Each(engine.FixedKey[*object.Cluster](all)),
			engine.Each(engine.FixedKey[*object.Backup](all)),
			engine.Each(engine.FixedKey[*object.VolumeTask](all)),
			engine.Each(func(pod *corev1.Pod) (state.Key, bool) {
				return all, pod.Spec.NodeName == "" && slices.ContainsFunc(pod.Spec.Volumes, isClaim)
			}),
		},
		Reconcile: reconcile,
	}
}

func isClaim(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil || v.Ephemeral != nil }

func reconcile(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	volumes.DetectDataLosses(tx, now)
	for _, pod := range slices.Collect(state.ListBy(tx, tables.PodsByNode, "")) {
		createEphemeralClaims(tx, pod)
	}
	for _, claim := range slices.Collect(state.List[*corev1.PersistentVolumeClaim](tx, "")) {
		if holder := volumes.LeftoverHolder(tx, claim); holder != nil {
			volumes.RemoveClaim(tx, holder, now)
		}
		if tables.Level(tx) >= object.BackupsLevel {
			syncTransfer(tx, claim, now)
			reportFailure(tx, claim, now)
		}
	}
	return 0, nil
}

// createEphemeralClaims creates the claims that must be filled before their Pod is scheduled. The scheduler creates all
// others.
func createEphemeralClaims(tx *state.Txn, pod *corev1.Pod) {
	if pod.DeletionTimestamp != nil || podstatus.PodFinished(pod) {
		return
	}
	for volume := range provision.Claims(pod) {
		claim := volumes.EphemeralClaim(pod, volume)
		if claim == nil || !datasource.Of(claim.Namespace, &claim.Spec).HasData() {
			continue
		}
		if _, exists := state.Get[*corev1.PersistentVolumeClaim](tx, state.KeyOf(claim)); !exists {
			tx.Create(claim)
		}
	}
}

// syncTransfer starts, replaces or cancels the transfer of a claim.
func syncTransfer(tx *state.Txn, claim *corev1.PersistentVolumeClaim, now time.Time) {
	task := tables.Transfer(tx, state.KeyOf(claim))
	if task != nil && (!isAutomatic(task) || volumes.AwaitedVolume(tx, claim) != "") {
		return
	}
	switch wanted := volumes.WantedTransfer(tx, claim, task); {
	case wanted == nil && task != nil:
		volumes.CancelTask(tx, task, now)
	case wanted == nil, task != nil && hasSameSource(&task.Spec, wanted):
	case task != nil || claim.Spec.VolumeName != "" || hasPod(tx, claim):
		tx.Require(claim)
		volumes.StartTask(tx, claim.Namespace, *wanted, now)
	}
}

func isAutomatic(task *object.VolumeTask) bool {
	return task.Spec.Commit == "" && (task.Spec.Type == object.TaskRestore || task.Spec.Type == object.TaskClone)
}

func hasSameSource(a, b *object.VolumeTaskSpec) bool {
	return a.Type == b.Type && a.Volume == b.Volume && equality.Semantic.DeepEqual(a.Restore, b.Restore)
}

// hasPod reports whether a Pod needs a claim. Until then, the right node for its volume is unknown.
func hasPod(r state.Reader, claim *corev1.PersistentVolumeClaim) bool {
	for pod := range state.ListBy(r, tables.PodsByClaim, state.KeyOf(claim).String()) {
		if pod.DeletionTimestamp == nil && !podstatus.PodFinished(pod) {
			return true
		}
	}
	return false
}

// reportFailure writes an Event that names the way forward if a claim's Restore fails.
func reportFailure(tx *state.Txn, claim *corev1.PersistentVolumeClaim, now time.Time) {
	task := tables.Transfer(tx, state.KeyOf(claim))
	if task == nil || task.Spec.Type != object.TaskRestore || task.Status.Error == "" ||
		volumes.AwaitsSource(tx, task) {
		return
	}
	isOfThisStep := func(e *corev1.Event) bool { // The text of an error may change with each attempt.
		return e.Reason == reasonFailed && !e.LastTimestamp.Before(&task.Spec.StepSince)
	}
	if events := event.For(tx, claim, component, now); !events.Has(isOfThisStep) {
		events.Warning(reasonFailed, "Cannot restore: "+task.Status.Error+". "+volumes.RestoreAdvice(tx, task))
	}
}
