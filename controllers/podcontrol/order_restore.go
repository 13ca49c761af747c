package podcontrol

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/oneoff"
	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// awaitRestore returns the wait of a one-off service for data that is being restored, or nil. A dependency has rolled
// out long ago, so only its Pods tell whether it is back.
func awaitRestore(r state.Reader, workload object.Object) *wait {
	job, isJob := workload.(*batchv1.Job)
	if !isJob || !oneoff.FollowsRestores(r, job) {
		return nil
	}
	for _, claim := range volumes.WrittenClaims(r, job) {
		// A restore that no commit has requested may need the Job's Pod in order to begin.
		if task := tables.Transfer(r, claim); task != nil && task.Spec.Commit != "" && rescue.IsRestore(r, task) {
			return &wait{id: restoreID(claim), until: untilRestored}
		}
	}
	for _, d := range oneoff.Dependencies(r, job) {
		claims := volumes.WrittenClaims(r, d.Workload)
		for _, claim := range claims {
			task := tables.Transfer(r, claim)
			if task != nil && rescue.IsRestore(r, task) && volumes.LastVolume(r, claim) != nil {
				return &wait{id: restoreID(claim), until: untilRestored}
			}
		}
		wasRestored := func(claim state.Key) bool { return isRestored(volumes.LastVolume(r, claim)) }
		if d.Optional || !slices.ContainsFunc(claims, wasRestored) || isUp(r, d) {
			continue
		}
		if d.Started {
			return &wait{id: tables.IDOf(d.Workload), until: untilStarted}
		}
		return &wait{id: tables.IDOf(d.Workload), until: untilRolledOut}
	}
	return nil
}

// isRestored reports whether the data of a volume, which may be nil, has come from a restore.
func isRestored(volume *corev1.PersistentVolume) bool {
	if volume == nil {
		return false
	}
	annotations := volume.Annotations
	return annotations[object.RestoredBackupAnnotation] != "" || annotations[object.RestoredByAnnotation] != ""
}

// isUp reports whether a dependency has a Pod that meets its condition now, or needs none.
func isUp(r state.Reader, d oneoff.Dependency) bool {
	for pod := range tables.PodsOf(r, d.Workload) {
		if Healthy(pod) || d.Started && Active(pod) && containersStarted(pod) {
			return true
		}
	}
	return object.KindOf(d.Workload).Workload.Rollout(d.Workload).Desired == 0
}

func restoreID(claim state.Key) tables.WorkloadID {
	return tables.WorkloadID{Kind: "Restore", Key: claim}
}
