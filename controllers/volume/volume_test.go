package volume

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

var now = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

type (
	changeClaim  = func(*corev1.PersistentVolumeClaim)
	changeVolume = func(*corev1.PersistentVolume)
)

func storage(size string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
}

// newStore returns a cluster that keeps volumes for two days, with node n1.
func newStore(t *testing.T, objects ...object.Object) *state.Store {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Spec.KeepVolumes = &metav1.Duration{Duration: 48 * time.Hour}
	cluster.Status.Revision = "newest"
	cluster.Status.Level = object.Level
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	return statetest.Run(t, state.New(statetest.Schema(), time.Now), append(objects, cluster, node)...)
}

// aVolume returns the volume "disk", which Mainstay has provisioned on n1 for the claim shop/data.
func aVolume(changes ...changeVolume) *corev1.PersistentVolume {
	v := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "disk"}}
	v.Spec.StorageClassName = provision.DefaultStorageClass
	v.Spec.Capacity = storage("2Gi")
	v.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	v.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes, VolumeHandle: "disk"}
	v.Spec.NodeAffinity = provision.VolumeAffinityFor("n1")
	v.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "data", UID: "uid-data"}
	for _, change := range changes {
		change(v)
	}
	return v
}

func declared(v *corev1.PersistentVolume) {
	v.Spec.CSI = nil
	v.Spec.HostPath = &corev1.HostPathVolumeSource{Path: "/data"}
}

func retained(v *corev1.PersistentVolume) {
	v.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
}

func unseen(v *corev1.PersistentVolume) { v.Spec.ClaimRef.UID = "" }

func terminating(v *corev1.PersistentVolume) { v.DeletionTimestamp = &metav1.Time{Time: now} }

func erasing(v *corev1.PersistentVolume) {
	metav1.SetMetaDataAnnotation(&v.ObjectMeta, provision.EraseAnnotation, "true")
}

func ephemeral(v *corev1.PersistentVolume) {
	metav1.SetMetaDataAnnotation(&v.ObjectMeta, provision.PendingDeletionAnnotation, provision.DeletionWithPod)
}

// activeRevision returns the active revision, with the given phase and fallback.
func activeRevision(phase, fallback string) *object.Revision {
	rev := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "newest"}}
	rev.Status.Phase, rev.Status.Fallback = phase, fallback
	return rev
}

// elsewhere ties a volume to a node that does not exist.
func elsewhere(v *corev1.PersistentVolume) { v.Spec.NodeAffinity = provision.VolumeAffinityFor("n2") }

func keptFor(left time.Duration) changeVolume {
	return func(v *corev1.PersistentVolume) { volumes.SetKeptUntil(v, now.Add(left)) }
}

func aClaim(changes ...changeClaim) *corev1.PersistentVolumeClaim {
	c := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", UID: "uid-data"}}
	c.Spec.Resources.Requests = storage("2Gi")
	c.Status.Phase = corev1.ClaimPending
	for _, change := range changes {
		change(c)
	}
	return c
}

// boundTo binds a claim to a volume.
func boundTo(volume string) changeClaim {
	return func(c *corev1.PersistentVolumeClaim) {
		c.Spec.VolumeName = volume
		c.Status.Phase = corev1.ClaimBound
	}
}

// podWithClaim returns a Pod that uses the claim shop/data.
func podWithClaim() *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"}}
	p.Spec.NodeName = "n1"
	p.Spec.Volumes = []corev1.Volume{{Name: "disk", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
	}}}
	return p
}

// P13: a volume loses its data only if it has no claim and its retention period is over.
func TestVolumeLifecycle(t *testing.T) {
	newer := aVolume(func(v *corev1.PersistentVolume) {
		v.Name = "newer"
		v.CreationTimestamp = metav1.NewTime(time.Now().Add(time.Hour))
	})
	for name, tc := range map[string]struct {
		volume []changeVolume
		others []object.Object
		want   string // its phase, how long it is kept, and whether its data is being deleted
	}{
		"its claim has it":           {others: []object.Object{aClaim(boundTo("disk"))}, want: ""},
		"its claim is about to":      {others: []object.Object{aClaim()}, want: ""},
		"its claim has another":      {others: []object.Object{aClaim(boundTo("other"))}, want: "Released 48h0m0s"},
		"its claim gets a newer one": {others: []object.Object{aClaim(), newer}, want: "Released 48h0m0s"},
		"its Pod uses another": {
			volume: []changeVolume{keptFor(0)},
			others: []object.Object{aClaim(boundTo("other")), podWithClaim()},
			want:   "Released 0s erase",
		},
		"its claim is gone":        {want: "Released 48h0m0s"},
		"its claim was never seen": {volume: []changeVolume{unseen}, want: "Released"},
		"kept a little longer":     {volume: []changeVolume{keptFor(time.Hour)}, want: "Released 1h0m0s"},
		"its time is over":         {volume: []changeVolume{keptFor(0)}, want: "Released 0s erase"},
		"a Pod may still use it":   {[]changeVolume{keptFor(0)}, []object.Object{podWithClaim()}, "Released 0s"},
		"retained":                 {volume: []changeVolume{retained}, want: "Released"},
		"retained, then deleted":   {volume: []changeVolume{retained, requested}, want: "Released 0s erase"},
		"declared, and left":       {volume: []changeVolume{declared}, want: "Released"},
		"declared, for a claim":    {volume: []changeVolume{declared, unseen}, want: "Available"},
		"no longer declared":       {volume: []changeVolume{declared, terminating}, want: "gone"},
		"no longer declared, in use": {
			volume: []changeVolume{declared, terminating},
			others: []object.Object{aClaim(boundTo("disk"))},
		},
		"its commit has converged": {
			volume: []changeVolume{keptFor(0)},
			others: []object.Object{activeRevision(object.RevisionConverged, "earlier")},
			want:   "Released 0s erase",
		},
		"its commit may be rolled back": {
			volume: []changeVolume{keptFor(0)},
			others: []object.Object{activeRevision(object.RevisionActive, "earlier")},
			want:   "Released 0s",
		},
		"it was ephemeral": {
			volume: []changeVolume{keptFor(0), ephemeral},
			others: []object.Object{activeRevision(object.RevisionActive, "earlier")},
			want:   "Released 0s erase",
		},
		"its node deletes the data": {volume: []changeVolume{erasing}, want: " erase"},
		"its node has left": {
			volume: []changeVolume{erasing, elsewhere},
			want:   "gone",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, append(tc.others, aVolume(tc.volume...))...)
			finishWarning(t, s)
			got := "gone"
			if volume, ok := state.Get[*corev1.PersistentVolume](s.View(), state.Key{Name: "disk"}); ok {
				got = string(volume.Status.Phase)
				if until, ok := volumes.KeptUntil(volume); ok {
					got += " " + until.Sub(now).String()
				}
				if volume.Annotations[provision.EraseAnnotation] == "true" {
					got += " erase"
				}
			}
			if got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

// The claim may come back without a new commit, and must find its data.
func TestVolumeIsKeptWhileRollbackIsPossible(t *testing.T) {
	s := newStore(t, aVolume(requested), activeRevision(object.RevisionActive, "earlier"))
	var again time.Duration
	statetest.Update(t, s, func(tx *state.Txn) { again, _ = reconcileVolume(tx, state.Key{Name: "disk"}, now) })
	volume, _ := state.Get[*corev1.PersistentVolume](s.View(), state.Key{Name: "disk"})
	if volume.Annotations[provision.EraseAnnotation] != "" || again != recheckInterval {
		t.Errorf("the volume has %v, and is checked again after %s", volume.Annotations, again)
	}
}

// A StatefulSet that is declared again creates its last Pod's claim long after the first one.
func TestVolumeIsKeptForStatefulSetPod(t *testing.T) {
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"}}
	set.Spec.Replicas = ptr.To[int32](3)
	set.Spec.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "data"}}}
	set.Spec.PersistentVolumeClaimRetentionPolicy = &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{
		WhenScaled: appsv1.DeletePersistentVolumeClaimRetentionPolicyType,
	}
	for claim, kept := range map[string]bool{"data-db-2": true, "data-db-3": false, "logs-db-2": false} {
		ofClaim := func(v *corev1.PersistentVolume) { v.Spec.ClaimRef.Name = claim }
		s := newStore(t, aVolume(keptFor(0), ofClaim), set)
		finishWarning(t, s)
		volume, _ := state.Get[*corev1.PersistentVolume](s.View(), state.Key{Name: "disk"})
		if got := volume.Annotations[provision.EraseAnnotation] == ""; got != kept {
			t.Errorf("data of %s is kept: %v, want %v", claim, got, kept)
		}
	}
}

// aClass returns a class of volumes that every node can mount.
func aClass(name, provisioner string) *storagev1.StorageClass {
	return &storagev1.StorageClass{
		ObjectMeta:  metav1.ObjectMeta{Name: name},
		Provisioner: provisioner,
		Parameters:  map[string]string{"type": "nfs"},
	}
}

func TestClaimLifecycle(t *testing.T) {
	ofClass := func(name string) changeClaim {
		return func(c *corev1.PersistentVolumeClaim) { c.Spec.StorageClassName = &name }
	}
	selective := func(c *corev1.PersistentVolumeClaim) { c.Spec.Selector = &metav1.LabelSelector{} }
	deleting := func(c *corev1.PersistentVolumeClaim) { c.DeletionTimestamp = &metav1.Time{Time: now} }
	ownerless := func(c *corev1.PersistentVolumeClaim) {
		c.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", UID: "db"}}
	}
	larger := func(c *corev1.PersistentVolumeClaim) { c.Spec.Resources.Requests = storage("3Gi") }
	free := func(v *corev1.PersistentVolume) { v.Spec.ClaimRef, v.Spec.StorageClassName = nil, "disks" }
	remote := func(v *corev1.PersistentVolume) { v.Spec.CSI.Driver = provision.DockerVolumes }
	withResizeError := func(c *corev1.PersistentVolumeClaim) {
		c.Status.Conditions = []corev1.PersistentVolumeClaimCondition{
			{Type: corev1.PersistentVolumeClaimControllerResizeError},
			{Type: corev1.PersistentVolumeClaimFileSystemResizePending},
		}
	}
	ofRigidClass := func(v *corev1.PersistentVolume) { v.Spec.StorageClassName = "nfs" }
	ofLostClass := func(v *corev1.PersistentVolume) { v.Spec.StorageClassName = "gone" }
	for name, tc := range map[string]struct {
		claim  []changeClaim
		volume []changeVolume // nil: there is none
		others []object.Object
		want   string // phase, volume, its size, and conditions
	}{
		"waits for a Pod":         {want: "Pending"},
		"gets a new volume":       {claim: []changeClaim{ofClass("nfs")}, want: "Bound pvc-uid-data 2Gi"},
		"selects, so gets no new": {claim: []changeClaim{ofClass("nfs"), selective}, want: "Pending"},
		"of an unknown class":     {claim: []changeClaim{ofClass("gp2")}, want: "Pending"},
		"gets a declared volume": {
			claim:  []changeClaim{ofClass("disks")},
			volume: []changeVolume{declared, free},
			want:   "Bound disk 2Gi",
		},
		"gets a declared volume, without a StorageClass": {
			claim: []changeClaim{ofClass("manual")},
			volume: []changeVolume{declared, free, func(v *corev1.PersistentVolume) {
				v.Spec.StorageClassName = "manual"
			}},
			want: "Bound disk 2Gi",
		},
		"gets its old volume back": {volume: []changeVolume{unseen}, want: "Bound disk 2Gi"},
		"is ephemeral, and gets the volume of its running Pod back": {
			claim: []changeClaim{func(c *corev1.PersistentVolumeClaim) {
				c.Annotations = map[string]string{provision.EphemeralAnnotation: "true"}
			}},
			volume: []changeVolume{unseen},
			others: []object.Object{podWithClaim()},
			want:   "Bound disk 2Gi",
		},
		"has lost its volume": {claim: []changeClaim{boundTo("disk")}, want: "Lost disk"},
		"is being deleted":    {claim: []changeClaim{deleting}, want: "gone"},
		"is being deleted, in use": {
			claim:  []changeClaim{deleting},
			others: []object.Object{podWithClaim()},
			want:   "Pending",
		},
		"has lost its owner": {claim: []changeClaim{ownerless}, want: "gone"},
		"grows": {
			claim:  []changeClaim{boundTo("disk"), larger},
			volume: []changeVolume{retained},
			want:   "Bound disk 3Gi FileSystemResizePending",
		},
		"grows on a file server": {
			claim:  []changeClaim{boundTo("disk"), larger},
			volume: []changeVolume{remote},
			want:   "Bound disk 3Gi",
		},
		"no longer asks for more": {
			claim:  []changeClaim{boundTo("disk"), withResizeError},
			volume: []changeVolume{retained},
			want:   "Bound disk 2Gi FileSystemResizePending",
		},
		"cannot grow in its class": {
			claim:  []changeClaim{boundTo("disk"), larger},
			volume: []changeVolume{ofRigidClass},
			want:   "Bound disk 2Gi ControllerResizeError",
		},
		"cannot grow without its class": {
			claim:  []changeClaim{boundTo("disk"), larger},
			volume: []changeVolume{ofLostClass},
			want:   "Bound disk 2Gi ControllerResizeError",
		},
		"cannot expand a declared volume": {
			claim:  []changeClaim{boundTo("disk"), larger},
			volume: []changeVolume{declared},
			want:   "Bound disk 2Gi ControllerResizeError",
		},
	} {
		t.Run(name, func(t *testing.T) {
			objects := []object.Object{
				aClass("nfs", provision.DockerVolumes), aClass("disks", provision.NoProvisioner), aClaim(tc.claim...),
			}
			if tc.volume != nil {
				objects = append(objects, aVolume(tc.volume...))
			}
			s := newStore(t, append(objects, tc.others...)...)
			key := state.Key{Namespace: "shop", Name: "data"}
			statetest.Update(t, s, func(tx *state.Txn) { _, _ = reconcileClaim(tx, key, now) })
			if diff := cmp.Diff(tc.want, describe(s.View(), key)); diff != "" {
				t.Errorf("claim (-want +got):\n%s", diff)
			}
		})
	}
}

func describe(r state.Reader, key state.Key) string {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
	if !ok {
		return "gone"
	}
	words := []string{string(claim.Status.Phase)}
	if claim.Spec.VolumeName != "" {
		words = append(words, claim.Spec.VolumeName)
	}
	if volume := volumes.BoundVolume(r, claim); volume != nil {
		words = append(words, volume.Spec.Capacity.Storage().String())
	}
	for _, c := range claim.Status.Conditions {
		words = append(words, string(c.Type))
	}
	return strings.Join(words, " ")
}

// The data of an ephemeral volume is deleted with its Pod, unless its class says otherwise.
func TestClaimDeletionErasesOnlyEphemeralData(t *testing.T) {
	ephemeral := func(c *corev1.PersistentVolumeClaim) {
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, provision.EphemeralAnnotation, "true")
	}
	for name, tc := range map[string]struct {
		claim  changeClaim
		volume []changeVolume
		pods   []object.Object
		want   bool
	}{
		"ephemeral":           {claim: ephemeral, want: true},
		"ephemeral, retained": {claim: ephemeral, volume: []changeVolume{retained}},
		"ephemeral, in use":   {claim: ephemeral, pods: []object.Object{podWithClaim()}},
		"any other":           {claim: func(*corev1.PersistentVolumeClaim) {}},
	} {
		t.Run(name, func(t *testing.T) {
			claim := aClaim(boundTo("disk"), tc.claim)
			claim.DeletionTimestamp = &metav1.Time{Time: now}
			s := newStore(t, append(tc.pods, claim, aVolume(tc.volume...))...)
			statetest.Update(t, s, func(tx *state.Txn) { _, _ = reconcileClaim(tx, state.KeyOf(claim), now) })
			volume, _ := state.Get[*corev1.PersistentVolume](s.View(), state.Key{Name: "disk"})
			if _, got := volumes.KeptUntil(volume); got != tc.want {
				t.Errorf("the data may be deleted: %v, want %v", got, tc.want)
			}
		})
	}
}

// A rebuilt cluster learns of the Pod and the volume from their node, but not of the claim.
func TestClaimOfEphemeralVolumeIsRecreated(t *testing.T) {
	for name, deleting := range map[string]bool{"running": false, "being stopped": true} {
		t.Run(name, func(t *testing.T) {
			pod := podWithClaim()
			pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "tmp", VolumeSource: corev1.VolumeSource{
				Ephemeral: &corev1.EphemeralVolumeSource{VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{}},
			}})
			if deleting {
				pod.DeletionTimestamp = &metav1.Time{Time: now}
			}
			s := newStore(t, pod)
			key := state.Key{Namespace: "shop", Name: "db-tmp"}
			statetest.Update(t, s, func(tx *state.Txn) { _, _ = reconcileClaim(tx, key, now) })
			if _, got := state.Get[*corev1.PersistentVolumeClaim](s.View(), key); got == deleting {
				t.Errorf("the claim exists: %v, want %v", got, !deleting)
			}
		})
	}
}
