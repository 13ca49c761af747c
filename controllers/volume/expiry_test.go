package volume

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const day = 24 * time.Hour

var disk = state.Key{Name: "disk"}

func requested(v *corev1.PersistentVolume) {
	keptFor(0)(v)
	v.Annotations[provision.PendingDeletionAnnotation] = provision.DeletionRequested
	v.Annotations["mainstay.dev/deleted-by"] = "c0ffee"
}

// advance reconciles the volume, counts a time in sync, and reports whether the data is being deleted.
func advance(t *testing.T, s *state.Store, inSync time.Duration, clock time.Time) bool {
	statetest.Update(t, s, func(tx *state.Txn) { _, _ = reconcileVolume(tx, disk, clock) })
	statetest.Update(t, s, func(tx *state.Txn) { Expire(tx, inSync, clock) })
	volume, ok := state.Get[*corev1.PersistentVolume](s.View(), disk)
	return ok && volume.Annotations[provision.EraseAnnotation] == "true"
}

func finishWarning(t *testing.T, s *state.Store) bool {
	return advance(t, s, 0, now) || advance(t, s, 7*day, now)
}

func withDefaultPeriod(t *testing.T, s *state.Store) *state.Store {
	statetest.Update(t, s, func(tx *state.Txn) {
		state.Edit(tx, state.Key{Name: "home"}, func(c *object.Cluster) { c.Spec.KeepVolumes = nil })
	})
	return s
}

func TestP13WrongClockDoesNotShortenTheWarning(t *testing.T) {
	s := withDefaultPeriod(t, newStore(t, aVolume(keptFor(30*day))))
	wrong := now.AddDate(10, 0, 0)
	for i, clock := range []time.Time{wrong, wrong, now, wrong, wrong} { // a corrected clock ends the warning
		if advance(t, s, 6*day, clock) {
			t.Fatalf("the data is deleted in step %d", i)
		}
	}
	if !advance(t, s, day, wrong) {
		t.Error("the data is kept after a week's warning")
	}
}

func TestP13ComposeDataExpiresOnlyWithAPeriod(t *testing.T) {
	releasedByOlderVersion := func(v *corev1.PersistentVolume) {
		keptFor(0)(v)
		v.Spec.CSI.VolumeAttributes = map[string]string{dockeropts.RootModeAttribute: "0755"}
	}
	if !finishWarning(t, newStore(t, aVolume(releasedByOlderVersion))) {
		t.Error("the data is kept in spite of spec.keepVolumes")
	}
	if finishWarning(t, withDefaultPeriod(t, newStore(t, aVolume(releasedByOlderVersion)))) {
		t.Error("the data is deleted without spec.keepVolumes")
	}

	claim := aClaim(boundTo("disk")) // its volume has no attributes, like that of a driver
	claim.Labels = map[string]string{object.ComposeProjectLabel: "shop"}
	s := withDefaultPeriod(t, newStore(t, aVolume(keptFor(0)), claim))
	advance(t, s, 0, now)
	statetest.Update(t, s, func(tx *state.Txn) { tx.Delete(volumes.BoundClaim(tx, "disk")) })
	if finishWarning(t, s) {
		t.Error("the data of a driver's volume is deleted")
	}
}

// The claim controller may be slower than the next poll.
func TestP13VolumeDoesNotExpireWhileItsClaimReturns(t *testing.T) {
	s := newStore(t, aVolume(keptFor(0)))
	advance(t, s, 0, now)
	statetest.Put(t, s, aClaim())
	if advance(t, s, 7*day, now) {
		t.Error("the data is deleted")
	}
}
