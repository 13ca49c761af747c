package volumes_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

var now = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

var dataKey = state.Key{Namespace: "shop", Name: "data"}

type (
	changeClaim  = func(*corev1.PersistentVolumeClaim)
	changeVolume = func(*corev1.PersistentVolume)
)

func newStore(t *testing.T, objects ...object.Object) *state.Store {
	return statetest.Run(t, state.New(statetest.Schema(), time.Now), objects...)
}

func storage(size string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
}

// testClaim returns a claim of namespace shop for 2Gi of the default class.
func testClaim(name string, changes ...changeClaim) *corev1.PersistentVolumeClaim {
	c := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
	c.UID = types.UID("uid-" + name)
	c.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	c.Spec.Resources.Requests = storage("2Gi")
	for _, change := range changes {
		change(c)
	}
	return c
}

func ofClass(class string) changeClaim {
	return func(c *corev1.PersistentVolumeClaim) { c.Spec.StorageClassName = &class }
}

func withVolumeName(volume string) changeClaim {
	return func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = volume }
}

// testVolume returns a volume of 2Gi on node n1 that Mainstay has provisioned for an earlier claim shop/data.
func testVolume(name string, changes ...changeVolume) *corev1.PersistentVolume {
	v := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	v.Spec.StorageClassName = provision.DefaultStorageClass
	v.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	v.Spec.Capacity = storage("2Gi")
	v.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes, VolumeHandle: name}
	v.Spec.NodeAffinity = provision.VolumeAffinityFor("n1")
	releasedBy("shop", "data")(v)
	for _, change := range changes {
		change(v)
	}
	return v
}

func releasedBy(namespace, name string) changeVolume {
	return func(v *corev1.PersistentVolume) {
		v.Spec.ClaimRef = &corev1.ObjectReference{Namespace: namespace, Name: name, UID: "before"}
	}
}

// declared turns a volume into one that Git declares and that was never bound.
func declared(v *corev1.PersistentVolume) {
	v.Spec.ClaimRef, v.Spec.CSI = nil, nil
	v.Spec.HostPath = &corev1.HostPathVolumeSource{Path: "/data"}
}

func shared(v *corev1.PersistentVolume) {
	v.Spec.CSI.Driver = provision.DockerVolumes
	v.Spec.NodeAffinity = nil
}

func device(v *corev1.PersistentVolume) { v.Spec.VolumeMode = new(corev1.PersistentVolumeBlock) }

func terminating(v *corev1.PersistentVolume) { v.DeletionTimestamp = &metav1.Time{Time: now} }

func annotated(key, value string) changeVolume {
	return func(v *corev1.PersistentVolume) { metav1.SetMetaDataAnnotation(&v.ObjectMeta, key, value) }
}

// testPod returns a Pod of namespace shop that uses the claim data on node n1.
func testPod(changes ...func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"}}
	p.Spec.NodeName = "n1"
	p.Spec.Volumes = []corev1.Volume{{Name: "disk", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
	}}}
	for _, change := range changes {
		change(p)
	}
	return p
}

// sourceOfClaim returns the Source that declares a claim in namespace shop.
func sourceOfClaim(claim string) *object.Source {
	name := object.SourceName(object.KindFor[*corev1.PersistentVolumeClaim](), claim)
	return &object.Source{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
}

// get returns an object of the store, nil if there is none.
func get[P interface {
	*T
	object.Object
}, T any](s *state.Store, namespace, name string) P {
	o, ok := state.Get[P](s.View(), state.Key{Namespace: namespace, Name: name})
	if !ok {
		return nil
	}
	return o
}
