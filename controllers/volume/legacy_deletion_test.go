package volume

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func requestedByOlderVersion(phase corev1.PersistentVolumePhase) changeVolume {
	return func(v *corev1.PersistentVolume) {
		requested(v)
		delete(v.Annotations, "mainstay.dev/deleted-by")
		v.Status.Phase = phase
	}
}

func TestP13UpgradeCancelsDeletionOfVolumeInUse(t *testing.T) {
	for name, tc := range map[string]struct {
		phase  corev1.PersistentVolumePhase
		others []object.Object
	}{
		"its Pod runs":             {corev1.VolumeBound, []object.Object{aClaim(boundTo("disk")), podWithClaim()}},
		"its Pod has just stopped": {corev1.VolumeBound, nil},
		"its Pod has no claim":     {corev1.VolumeReleased, []object.Object{podWithClaim()}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, append(tc.others, aVolume(requestedByOlderVersion(tc.phase)))...)
			isErased := advance(t, s, 0, now)
			volume, _ := state.Get[*corev1.PersistentVolume](s.View(), disk)
			if isErased || volumes.IsDeletionPending(volume) {
				t.Errorf("the volume has %v", volume.Annotations)
			}
			events := slices.Collect(state.List[*corev1.Event](s.View(), ""))
			if len(events) != 1 || !strings.Contains(events[0].Message, "Delete-Volume: shop/data (cluster home)") {
				t.Errorf("events = %v", events)
			}
		})
	}
}

func TestUpgradeFinishesDeletionOfUnusedVolume(t *testing.T) {
	if !advance(t, newStore(t, aVolume(requestedByOlderVersion(corev1.VolumeReleased))), 0, now) {
		t.Error("the data is kept")
	}
}

// Otherwise, the StatefulSet's next claim could get an empty volume before the volume controller runs.
func TestP13UpgradeCancelsDeletionBeforeTheClaimIsDeleted(t *testing.T) {
	claim, volume := aClaim(boundTo("disk")), aVolume(requestedByOlderVersion(corev1.VolumeBound))
	claim.Name, volume.Spec.ClaimRef.Name = "data-db-0", "data-db-0"
	claim.DeletionTimestamp = &metav1.Time{Time: now}
	set := &object.Source{}
	set.Namespace, set.Name = "shop", object.SourceName(object.KindFor[*appsv1.StatefulSet](), "db")
	s := newStore(t, claim, volume, set)
	statetest.Update(t, s, func(tx *state.Txn) { _, _ = reconcileClaim(tx, state.KeyOf(claim), now) })
	if got := volumes.BoundClaim(s.View(), "disk"); got == nil || got.DeletionTimestamp != nil {
		t.Errorf("claim = %v", got)
	}
}
