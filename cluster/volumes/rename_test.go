package volumes_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// renamed returns the volume "disk", which the claim shop/data has passed on to shop/new.
func renamed(changes ...changeVolume) *corev1.PersistentVolume {
	former := annotated(provision.FormerClaimsAnnotation, "data")
	return testVolume("disk", append([]changeVolume{releasedBy("shop", "new"), former}, changes...)...)
}

func TestFormerClaimWaitsForItsVolume(t *testing.T) {
	going := testClaim("new", withVolumeName("disk"))
	going.DeletionTimestamp = &metav1.Time{Time: now}
	user := testPod(func(p *corev1.Pod) { p.Spec.Volumes[0].PersistentVolumeClaim.ClaimName = "new" })
	for name, tc := range map[string]struct {
		objects   []object.Object
		own, held bool
	}{
		"the new claim is gone":    {objects: []object.Object{renamed()}, own: true},
		"it is being deleted":      {objects: []object.Object{renamed(), going}, held: true},
		"its Pod has outlived it":  {objects: []object.Object{renamed(), user}, held: true},
		"it stays":                 {objects: []object.Object{renamed(), testClaim("new", withVolumeName("disk"))}},
		"it will be recreated":     {objects: []object.Object{renamed(), sourceOfClaim("new")}},
		"a third claim names it":   {objects: []object.Object{renamed(), testClaim("third", withVolumeName("disk"))}},
		"its data is to be erased": {objects: []object.Object{renamed(annotated(provision.EraseAnnotation, "true"))}},
		"in another namespace":     {objects: []object.Object{renamed(releasedBy("other", "new"))}},
	} {
		view := newStore(t, tc.objects...).View()
		own := volumes.ReservedVolume(view, testClaim("data")) != nil
		held := volumes.BlockedVolume(view, testClaim("data")) != nil
		if own != tc.own || held != tc.held {
			t.Errorf("%s: own = %t, held = %t, want %t, %t", name, own, held, tc.own, tc.held)
		}
	}
}

// After a rebuild, two volumes may name the same claim. The older one is right if the claim went back to it.
func TestReservedVolumePrefersLastUsed(t *testing.T) {
	at := func(created, used time.Duration) changeVolume {
		return func(v *corev1.PersistentVolume) {
			v.CreationTimestamp = metav1.NewTime(now.Add(created))
			v.Status.LastPhaseTransitionTime = &metav1.Time{Time: now.Add(used)}
		}
	}
	s := newStore(t, testVolume("old", at(0, 2*time.Hour)), testVolume("young", at(time.Hour, time.Hour)))
	if got := volumes.ReservedVolume(s.View(), testClaim("data")); got == nil || got.Name != "old" {
		t.Errorf("the claim gets %v, want volume old", got)
	}
}

func TestRestoreBindingsKeepsFormerClaims(t *testing.T) {
	s := newStore(t, testVolume("disk", declared), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}})
	reported := renamed(declared, releasedBy("shop", "new"))
	statetest.Update(t, s, func(tx *state.Txn) {
		volumes.RestoreBindings(tx, "n1", []corev1.PersistentVolume{*reported})
	})
	if volumes.ReservedVolume(s.View(), testClaim("data")) == nil {
		t.Error("the former claim does not get the declared volume")
	}
}
