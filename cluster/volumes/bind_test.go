package volumes_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// nfs is a class whose volumes every node can mount.
func nfs() *storagev1.StorageClass {
	return &storagev1.StorageClass{
		ObjectMeta:    metav1.ObjectMeta{Name: "nfs"},
		Provisioner:   provision.DockerVolumes,
		Parameters:    map[string]string{"type": "nfs", "device": ":/data"},
		MountOptions:  []string{"ro"},
		ReclaimPolicy: new(corev1.PersistentVolumeReclaimRetain),
	}
}

func TestProvisionFollowsStorageClass(t *testing.T) {
	spec := corev1.PersistentVolumeSpec{
		Capacity:    storage("2Gi"),
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		ClaimRef: &corev1.ObjectReference{
			APIVersion: "v1",
			Kind:       "PersistentVolumeClaim",
			Namespace:  "shop",
			Name:       "data",
			UID:        "uid-data",
		},
		VolumeMode: new(corev1.PersistentVolumeFilesystem),
	}
	local, remote := spec, spec
	local.StorageClassName = "local"
	local.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	local.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes, VolumeHandle: "pvc-uid-data"}
	local.NodeAffinity = provision.VolumeAffinityFor("n1")
	remote.StorageClassName = "nfs"
	remote.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	remote.MountOptions = []string{"ro"}
	remote.CSI = &corev1.CSIPersistentVolumeSource{
		Driver:           provision.DockerVolumes,
		VolumeHandle:     "pvc-uid-data",
		VolumeAttributes: nfs().Parameters,
	}
	open := *local.DeepCopy()
	open.CSI.VolumeAttributes = map[string]string{"size": "open", "rootMode": "0755"}
	likeDocker := func(c *corev1.PersistentVolumeClaim) {
		c.Annotations = map[string]string{dockeropts.SizeAnnotation: "open", dockeropts.RootModeAnnotation: "0755"}
	}
	for name, tc := range map[string]struct {
		claim  []changeClaim
		node   string
		want   corev1.PersistentVolumeSpec
		usedOn string
		reason string
	}{
		"on one node":               {nil, "n1", local, "", "on n1"},
		"with the claim's settings": {[]changeClaim{likeDocker}, "n1", open, "", "on n1"},
		"for all nodes":             {[]changeClaim{ofClass("nfs"), likeDocker}, "n1", remote, "n1", ""},
		"for all nodes, before use": {[]changeClaim{ofClass("nfs")}, "", remote, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, nfs(), testClaim("data", tc.claim...))
			statetest.Update(t, s, func(tx *state.Txn) {
				claim, _ := state.Get[*corev1.PersistentVolumeClaim](tx, dataKey)
				volumes.Provision(tx, claim, tc.node, now)
			})
			volume := get[*corev1.PersistentVolume](s, "", "pvc-uid-data")
			if diff := cmp.Diff(tc.want, volume.Spec); diff != "" {
				t.Errorf("volume (-want +got):\n%s", diff)
			}
			if got := volume.Annotations[provision.NodesAnnotation]; got != tc.usedOn {
				t.Errorf("used on %q, want %q", got, tc.usedOn)
			}
			if got := volume.Status; got.Phase != corev1.VolumeBound || got.Reason != tc.reason {
				t.Errorf("status %v, want it bound and reason %q", got, tc.reason)
			}
			mustBeBound(t, s, volume)
		})
	}
}

// mustBeBound fails unless the claim shop/data is bound to the volume.
func mustBeBound(t *testing.T, s *state.Store, volume *corev1.PersistentVolume) {
	t.Helper()
	claim := get[*corev1.PersistentVolumeClaim](s, "shop", "data")
	if volumes.BoundVolume(s.View(), claim) == nil || *claim.Spec.StorageClassName != volume.Spec.StorageClassName {
		t.Errorf("the claim has %+v, want volume %s", claim.Spec, volume.Name)
	}
	want := corev1.PersistentVolumeClaimStatus{
		Phase:       corev1.ClaimBound,
		AccessModes: volume.Spec.AccessModes,
		Capacity:    volume.Spec.Capacity,
	}
	if diff := cmp.Diff(want, claim.Status); diff != "" {
		t.Errorf("status of the claim (-want +got):\n%s", diff)
	}
}

// A node reports a volume without the options of its class, which may hold passwords.
func TestBindExistingVolume(t *testing.T) {
	class := func(name string) changeVolume {
		return func(v *corev1.PersistentVolume) { v.Spec.StorageClassName = name }
	}
	own := func(v *corev1.PersistentVolume) { v.Spec.CSI.VolumeAttributes = map[string]string{"type": "cifs"} }
	for name, tc := range map[string]struct {
		volume []changeVolume
		want   map[string]string // its options
	}{
		"reported by a node":         {[]changeVolume{class("nfs"), shared}, nfs().Parameters},
		"that knows its options":     {[]changeVolume{class("nfs"), shared, own}, map[string]string{"type": "cifs"}},
		"of a class that is gone":    {[]changeVolume{class("gone"), shared}, nil},
		"declared in the repository": {[]changeVolume{class("nfs"), declared}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			kept := annotated(provision.KeptUntilAnnotation, "2029-01-01T00:00:00Z")
			s := newStore(t, nfs(), testClaim("data"), testVolume("disk", append(tc.volume, kept)...))
			statetest.Update(t, s, func(tx *state.Txn) {
				claim, _ := state.Get[*corev1.PersistentVolumeClaim](tx, dataKey)
				volume, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "disk"})
				volumes.Bind(tx, claim, volume, now)
			})
			volume := get[*corev1.PersistentVolume](s, "", "disk")
			if until, ok := volumes.KeptUntil(volume); ok {
				t.Errorf("a volume in use is kept only until %s", until)
			}
			if volume.Status.Phase != corev1.VolumeBound {
				t.Errorf("the volume is %s", volume.Status.Phase)
			}
			mustBeBound(t, s, volume)
			var options map[string]string
			if volume.Spec.CSI != nil {
				options = volume.Spec.CSI.VolumeAttributes
			}
			if diff := cmp.Diff(tc.want, options); diff != "" {
				t.Errorf("options (-want +got):\n%s", diff)
			}
		})
	}
}

func TestVolumeStatusShowsNodeAndRetention(t *testing.T) {
	const released = "on n1, kept until 2030-02-01, last used 2030-01-02T04:04:05Z"
	kept := annotated(provision.KeptUntilAnnotation, "2030-02-01T03:04:05Z")
	s := newStore(t, testVolume("disk", kept), testVolume("retained"))
	for _, step := range []struct {
		phase  corev1.PersistentVolumePhase
		at     time.Time
		reason string
		since  time.Time
	}{
		{corev1.VolumeBound, now, "on n1", now},
		{corev1.VolumeReleased, now.Add(time.Hour), released, now.Add(time.Hour)},
		{corev1.VolumeReleased, now.Add(2 * time.Hour), released, now.Add(time.Hour)},
	} {
		statetest.Update(t, s, func(tx *state.Txn) {
			volume, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "disk"})
			volumes.SetPhase(tx, volume, step.phase, step.at)
		})
		got := get[*corev1.PersistentVolume](s, "", "disk").Status
		if got.Phase != step.phase || got.Reason != step.reason || !got.LastPhaseTransitionTime.Time.Equal(step.since) {
			t.Errorf("status %v, want %+v", got, step)
		}
	}
	statetest.Update(t, s, func(tx *state.Txn) {
		volume, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "retained"})
		volumes.SetPhase(tx, volume, corev1.VolumeReleased, now)
	})
	got := get[*corev1.PersistentVolume](s, "", "retained").Status.Reason
	if got != "on n1, last used 2030-01-02T03:04:05Z" {
		t.Errorf("a volume that is kept without end says %q", got)
	}
}

// Each of these nodes must remove the volume before its object is deleted.
func TestSharedVolumeRecordsItsNodes(t *testing.T) {
	anywhere := func(v *corev1.PersistentVolume) { v.Spec.NodeAffinity = nil }
	s := newStore(t, testVolume("shared", shared), testVolume("local"), testVolume("declared", declared, anywhere))
	for _, node := range []string{"n2", "n1", "n2"} {
		statetest.Update(t, s, func(tx *state.Txn) {
			for _, name := range []string{"shared", "local", "declared", "missing"} {
				volumes.RecordNodeUse(tx, name, node)
			}
		})
	}
	for name, want := range map[string]string{"shared": "n1,n2", "local": "", "declared": ""} {
		if got := get[*corev1.PersistentVolume](s, "", name).Annotations[provision.NodesAnnotation]; got != want {
			t.Errorf("volume %s was used on %q, want %q", name, got, want)
		}
	}
}
