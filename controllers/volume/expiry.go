package volume

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// maxStep is how much time may be counted in memory before it is stored. A new leader counts it again.
	maxStep = 15 * time.Minute
	// minSteps applies to short retention periods.
	minSteps = 12
)

// Expirer deletes the released volumes whose retention period is over (P13). The wall clock only starts the warning.
// The warning must then last for volumes.WarningPeriod, of the time in which a leader has found the cluster in sync.
// So neither downtime, nor a wrong clock, nor a revert that cannot be read makes a volume expire unnoticed.
type Expirer struct {
	Store *state.Store

	unrecorded time.Duration
}

// Advance must be called immediately after the branch's head was found to be active. inSync is how long that has been
// so since the last call. It is not safe for concurrent use.
func (e *Expirer) Advance(ctx context.Context, inSync time.Duration) error {
	view := e.Store.View()
	e.unrecorded += inSync
	if e.unrecorded < min(volumes.WarningPeriod(view)/minSteps, maxStep) {
		return nil
	}
	elapsed := e.unrecorded
	e.unrecorded = 0 // A write that fails may still have been applied.
	return e.Store.Mutate(ctx, func(tx *state.Txn) { Expire(tx, elapsed, time.Now()) })
}

// Expire adds elapsed to the warnings of released volumes, and deletes the data of those that are due.
func Expire(tx *state.Txn, elapsed time.Duration, now time.Time) {
	if tables.Level(tx) < object.SafeguardsLevel || object.IsRecovering(tables.Cluster(tx)) {
		return
	}
	for _, volume := range slices.Collect(state.List[*corev1.PersistentVolume](tx, "")) {
		if volumes.CanBeKept(volume) && !volumes.IsDeletionPending(volume) {
			expireVolume(tx, volume, elapsed, now)
		}
	}
}

func expireVolume(tx *state.Txn, volume *corev1.PersistentVolume, elapsed time.Duration, now time.Time) {
	deadline, ok := volumes.KeptUntil(volume)
	warned, isWarning := volumes.WarnedFor(volume)
	period := volumes.WarningPeriod(tx)
	changed := volume.DeepCopy()
	switch {
	case !ok || deadline.Sub(now) > period || isNeeded(tx, volume):
		volumes.ClearWarning(changed)
	case !isWarning:
		volumes.SetWarnedFor(changed, 0)
	case warned+elapsed < period || now.Before(deadline) || neededForRollback(tx, volume):
		volumes.SetWarnedFor(changed, min(warned+elapsed, period))
	default:
		volumes.RecordExpiry(tx, volume, now)
		erase(tx, changed)
	}
	tx.Update(changed)
}

// isNeeded reports whether a volume must outlast its deadline. The controllers may not have seen the last commit yet.
func isNeeded(r state.Reader, volume *corev1.PersistentVolume) bool {
	return volume.Status.Phase != corev1.VolumeReleased ||
		volumes.IsKeptForever(r, tables.Cluster(r), volume) ||
		isAwaited(r, volume) ||
		isInUse(r, volume) ||
		volumes.HasLostWrites(r, volume) ||
		neededByStatefulSet(r, volume)
}

// isAwaited reports whether a claim may be about to get a released volume.
func isAwaited(r state.Reader, volume *corev1.PersistentVolume) bool {
	key := state.Key{Namespace: volume.Spec.ClaimRef.Namespace, Name: volume.Spec.ClaimRef.Name}
	claim, exists := state.Get[*corev1.PersistentVolumeClaim](r, key)
	if exists && claim.Status.Phase != corev1.ClaimBound || !exists && volumes.IsDeclared(r, key) {
		return true
	}
	for task := range state.List[*object.VolumeTask](r, "") {
		if task.Spec.Volume == volume.Name {
			return true
		}
	}
	return volumes.ReturnsToFormerClaim(r, volume)
}
