package volume

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// run runs the controllers until the test's synctest bubble ends.
func run(t *testing.T, s *state.Store) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	all := Controllers()
	for _, c := range all {
		metrics := engine.NewMetrics(prometheus.NewRegistry())
		go func() { ended <- c.Run(ctx, s, slog.New(slog.DiscardHandler), metrics) }()
	}
	t.Cleanup(func() {
		cancel()
		for range all {
			<-ended
		}
	})
	synctest.Wait()
}

func create(o object.Object) func(*state.Txn) { return func(tx *state.Txn) { tx.Create(o) } }

func drop(o object.Object) func(*state.Txn) {
	return func(tx *state.Txn) {
		stored, _ := state.GetKind(tx, object.KindOf(o), state.KeyOf(o))
		tx.Delete(stored)
	}
}

// finishPod returns a change that marks a Pod as Succeeded.
func finishPod(pod *corev1.Pod) func(*state.Txn) {
	return func(tx *state.Txn) {
		stored, _ := state.Get[*corev1.Pod](tx, state.KeyOf(pod))
		ended := stored.DeepCopy()
		ended.Status.Phase = corev1.PodSucceeded
		tx.SetStatus(ended)
	}
}

func TestClaimAndVolumeTriggers(t *testing.T) {
	ofClass := func(name string) changeClaim {
		return func(c *corev1.PersistentVolumeClaim) { c.Spec.StorageClassName = &name }
	}
	deleting := func(c *corev1.PersistentVolumeClaim) { c.DeletionTimestamp = &metav1.Time{Time: now} }
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db", UID: "db"}}
	owned := func(c *corev1.PersistentVolumeClaim) {
		c.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", UID: "db"}}
	}
	// keptFor counts from now, which is in 2030. The clock of synctest begins in 2000.
	inUse := func(v *corev1.PersistentVolume) { v.Status.Phase = corev1.VolumeBound }
	free := func(v *corev1.PersistentVolume) { v.Spec.ClaimRef, v.Spec.StorageClassName = nil, "disks" }
	nfs, disks := aClass("nfs", provision.DockerVolumes), aClass("disks", provision.NoProvisioner)
	for name, tc := range map[string]struct {
		objects      []object.Object
		change       func(*state.Txn)
		before, want string // results of describeBoth
	}{
		"a class is declared": {
			[]object.Object{aClaim(ofClass("nfs"))}, create(nfs), "Pending, gone", "Bound pvc-uid-data 2Gi, gone",
		},
		"the Cluster maps a class": {
			[]object.Object{aClaim(ofClass("efs")), nfs},
			func(tx *state.Txn) {
				cluster := tables.Cluster(tx).DeepCopy()
				cluster.Spec.StorageClasses = map[string]string{"efs": "nfs"}
				tx.Update(cluster)
			},
			"Pending, gone", "Bound pvc-uid-data 2Gi, gone",
		},
		"a volume is declared": {
			[]object.Object{aClaim(ofClass("disks")), disks}, create(aVolume(declared, free)),
			"Pending, gone", "Bound disk 2Gi, Bound",
		},
		"a lost volume comes back": {
			[]object.Object{aClaim(boundTo("disk"))}, create(aVolume(unseen)),
			"Lost disk, gone", "Bound disk 2Gi, Bound",
		},
		"the last Pod ends": {
			[]object.Object{aClaim(deleting, boundTo("disk")), aVolume(inUse), podWithClaim()},
			finishPod(podWithClaim()),
			"Bound disk 2Gi, Bound", "gone, Released",
		},
		"the last Pod is gone": {
			[]object.Object{aClaim(deleting, boundTo("disk")), aVolume(inUse), podWithClaim()}, drop(podWithClaim()),
			"Bound disk 2Gi, Bound", "gone, Released",
		},
		"the owner is gone": {
			[]object.Object{aClaim(owned, boundTo("disk")), aVolume(), set}, drop(set),
			"Bound disk 2Gi, Bound", "gone, Released",
		},
		"the last Pod of deleted data ends": {
			[]object.Object{aVolume(requested), podWithClaim()}, finishPod(podWithClaim()),
			"gone, Released", "gone, Released erase",
		},
		"the last Pod of deleted data is gone": {
			[]object.Object{aVolume(requested), podWithClaim()}, drop(podWithClaim()),
			"gone, Released", "gone, Released erase",
		},
		"the node with the data is gone": {
			[]object.Object{aVolume(erasing)}, drop(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}),
			"gone,  erase", "gone, gone",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStore(t, tc.objects...)
				run(t, s)
				if got := describeBoth(s.View()); got != tc.before {
					t.Errorf("before: %q, want %q", got, tc.before)
				}
				statetest.Update(t, s, tc.change)
				synctest.Wait()
				if got := describeBoth(s.View()); got != tc.want {
					t.Errorf("after: %q, want %q", got, tc.want)
				}
			})
		})
	}
}

// describeBoth describes the claim data and the volume disk.
func describeBoth(r state.Reader) string {
	text := describe(r, state.Key{Namespace: "shop", Name: "data"}) + ", "
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: "disk"})
	if !ok {
		return text + "gone"
	}
	text += string(volume.Status.Phase)
	if volume.Annotations[provision.EraseAnnotation] == "true" {
		text += " erase"
	}
	return text
}

func TestStorageClassLocalIsDefaultUnlessOverridden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		run(t, s)
		mustBeDefault := func(want bool) {
			t.Helper()
			local, ok := state.Get[*storagev1.StorageClass](s.View(), localKey)
			if !ok || provision.IsDefaultClass(local) != want {
				t.Errorf("class local is %v, want it to be the default: %v", local, want)
			}
		}
		statetest.Update(t, s, func(tx *state.Txn) {
			cluster := tables.Cluster(tx).DeepCopy()
			cluster.Status.Level = object.Level
			tx.SetStatus(cluster)
		})
		synctest.Wait()
		mustBeDefault(true)
		other := aClass("nfs", provision.DockerVolumes)
		provision.SetDefaultClass(other, true)
		statetest.Update(t, s, create(other))
		synctest.Wait()
		mustBeDefault(false)
		statetest.Update(t, s, drop(other))
		synctest.Wait()
		mustBeDefault(true)
	})
}

// P13: any claim may have data on a node that has not come back.
func TestClaimWaitsForUnreportedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		claim := aClaim(func(c *corev1.PersistentVolumeClaim) { c.Spec.StorageClassName = new("nfs") })
		s := newStore(t, claim, aClass("nfs", provision.DockerVolumes))
		statetest.Update(t, s, func(tx *state.Txn) {
			cluster := tables.Cluster(tx).DeepCopy()
			cluster.Status.Conditions = []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}}
			tx.SetStatus(cluster)
		})
		run(t, s)
		if got, want := describeBoth(s.View()), "Pending, gone"; got != want {
			t.Errorf("while the node is away: %q, want %q", got, want)
		}
		statetest.Update(t, s, drop(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}))
		synctest.Wait()
		if got, want := describeBoth(s.View()), "Bound pvc-uid-data 2Gi, gone"; got != want {
			t.Errorf("after the node was removed: %q, want %q", got, want)
		}
	})
}
