package volumes

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestReleasedVolumeSaysWhenItWasLastUsed(t *testing.T) {
	day := func(n int) metav1.Time { return metav1.Date(2030, 1, n, 0, 0, 0, 0, time.UTC) }
	for _, tc := range []struct {
		phase corev1.PersistentVolumePhase // since the 1st
		ready corev1.ConditionStatus       // since the 2nd
		want  string
	}{
		{corev1.VolumeBound, corev1.ConditionTrue, "2030-01-03T00:00:00Z"},
		{corev1.VolumeBound, corev1.ConditionUnknown, "2030-01-02T00:00:00Z"},
		{corev1.VolumeFailed, corev1.ConditionTrue, "2030-01-01T00:00:00Z"},
		{corev1.VolumeReleased, corev1.ConditionTrue, "2030-01-01T00:00:00Z or later"}, // adopted
	} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
		ready := corev1.NodeCondition{Type: corev1.NodeReady, Status: tc.ready, LastTransitionTime: day(2)}
		node.Status.Conditions = []corev1.NodeCondition{ready}
		volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
		volume.Spec.NodeAffinity, volume.Spec.ClaimRef = provision.VolumeAffinityFor("n1"), &corev1.ObjectReference{}
		if tc.phase != corev1.VolumeReleased {
			volume.Spec.ClaimRef.UID = "claim"
		}
		volume.Status = corev1.PersistentVolumeStatus{Phase: tc.phase, LastPhaseTransitionTime: new(day(1))}
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
		cluster.Status.Level = object.Level
		store := statetest.New(t, cluster, node, volume)
		stored := func() *corev1.PersistentVolume {
			v, _ := state.Get[*corev1.PersistentVolume](store.View(), state.KeyOf(volume))
			return v
		}
		for _, at := range []metav1.Time{day(3), day(4)} {
			statetest.Update(t, store, func(tx *state.Txn) { SetPhase(tx, stored(), corev1.VolumeReleased, at.Time) })
			if got := stored().Status.Reason; got != "on n1, last used "+tc.want {
				t.Errorf("%+v: the reason is %q", tc, got)
			}
		}
	}
}
