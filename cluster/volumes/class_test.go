package volumes_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

func newClass(name, provisioner string, parameters map[string]string) *storagev1.StorageClass {
	return &storagev1.StorageClass{
		ObjectMeta:  metav1.ObjectMeta{Name: name},
		Provisioner: provisioner,
		Parameters:  parameters,
	}
}

func TestDefaultClassIsNewest(t *testing.T) {
	class := func(name string, age time.Duration, isDefault bool) object.Object {
		c := newClass(name, provision.LocalVolumes, nil)
		c.CreationTimestamp = metav1.NewTime(now.Add(-age))
		provision.SetDefaultClass(c, isDefault)
		return c
	}
	for name, tc := range map[string]struct {
		classes []object.Object
		want    string
	}{
		"none":     {nil, "local"},
		"only one": {[]object.Object{class("local", 0, true), class("a", 2, true), class("b", 1, false)}, "a"},
		"several": {[]object.Object{
			class("a", 2*time.Hour, true), class("b", time.Hour, true), class("c", 3*time.Hour, true),
		}, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := volumes.DefaultClass(newStore(t, tc.classes...).View()); got != tc.want {
				t.Errorf("default class %q, want %q", got, tc.want)
			}
		})
	}
}

func TestClassResolvesProvisioner(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Spec.StorageClasses = map[string]string{"gp2": "local", "efs": "nfs"}
	s := newStore(t, cluster, nfs())
	for name, tc := range map[string]struct {
		class string
		want  string // the provisioner, "" if nobody declares the class
	}{
		"the one that always exists": {"local", provision.LocalVolumes},
		"a declared one":             {"nfs", provision.DockerVolumes},
		"one of another cluster":     {"efs", provision.DockerVolumes},
		"one that means local":       {"gp2", provision.LocalVolumes},
		"none":                       {"", provision.NoProvisioner},
		"an unknown one":             {"gp3", ""},
	} {
		t.Run(name, func(t *testing.T) {
			class, called, ok := volumes.ClassOf(s.View(), testClaim("data", ofClass(tc.class)))
			if ok != (tc.want != "") || ok && class.Provisioner != tc.want {
				t.Errorf("class %v, want provisioner %q", class, tc.want)
			}
			if called != tc.class {
				t.Errorf("the class is called %q, want %q", called, tc.class)
			}
		})
	}
	if _, ok := volumes.Class(newStore(t).View(), "gp2"); ok {
		t.Error("a store without a cluster knows the class gp2")
	}
}

func TestClassBindingMode(t *testing.T) {
	type parameters = map[string]string
	later := newClass("", provision.DockerVolumes, parameters{"type": "nfs"})
	later.VolumeBindingMode = new(storagev1.VolumeBindingWaitForFirstConsumer)
	for name, tc := range map[string]struct {
		class           *storagev1.StorageClass
		immediate, made bool
	}{
		"on one node":            {newClass("", provision.LocalVolumes, nil), false, true},
		"of the engine":          {newClass("", provision.DockerVolumes, nil), false, true},
		"of the engine, by name": {newClass("", provision.DockerVolumes, parameters{"driver": "local"}), false, true},
		"on the network":         {newClass("", provision.DockerVolumes, parameters{"type": "NFS"}), true, true},
		"of a plugin":            {newClass("", provision.DockerVolumes, parameters{"driver": "rexray"}), true, true},
		"on the network, later":  {later, false, true},
		"declared one by one":    {newClass("", provision.NoProvisioner, nil), true, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := volumes.BindsImmediately(tc.class); got != tc.immediate {
				t.Errorf("immediate = %v, want %v", got, tc.immediate)
			}
			if got := volumes.CanProvision(tc.class); got != tc.made {
				t.Errorf("made = %v, want %v", got, tc.made)
			}
		})
	}
}

func TestClassAllowedTopologies(t *testing.T) {
	zone := func(values ...string) corev1.TopologySelectorTerm {
		return corev1.TopologySelectorTerm{MatchLabelExpressions: []corev1.TopologySelectorLabelRequirement{{
			Key:    "zone",
			Values: values,
		}}}
	}
	for name, tc := range map[string]struct {
		terms []corev1.TopologySelectorTerm
		want  bool
	}{
		"everywhere":     {nil, true},
		"in its zone":    {[]corev1.TopologySelectorTerm{zone("z2"), zone("z1", "z3")}, true},
		"in other zones": {[]corev1.TopologySelectorTerm{zone("z2"), zone("z3")}, false},
	} {
		t.Run(name, func(t *testing.T) {
			class := &storagev1.StorageClass{AllowedTopologies: tc.terms}
			node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"zone": "z1"}}}
			if got := volumes.AllowsNode(class, node); got != tc.want {
				t.Errorf("allowed = %v, want %v", got, tc.want)
			}
		})
	}
}

func TestEphemeralClaimIsOwnedByPod(t *testing.T) {
	template := &corev1.PersistentVolumeClaimTemplate{
		ObjectMeta: metav1.ObjectMeta{
			Labels:      map[string]string{"a": "b"},
			Annotations: map[string]string{"c": "d"},
		},
		Spec: testClaim("").Spec,
	}
	pod := testPod(func(p *corev1.Pod) {
		p.UID = "uid-db"
		p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{Name: "tmp", VolumeSource: corev1.VolumeSource{
			Ephemeral: &corev1.EphemeralVolumeSource{VolumeClaimTemplate: template},
		}})
	})
	want := &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:   "shop",
			Name:        "db-tmp",
			Labels:      map[string]string{"a": "b"},
			Annotations: map[string]string{"c": "d", provision.EphemeralAnnotation: "true"},
			OwnerReferences: []metav1.OwnerReference{{
				APIVersion:         "v1",
				Kind:               "Pod",
				Name:               "db",
				UID:                "uid-db",
				Controller:         new(true),
				BlockOwnerDeletion: new(true),
			}},
		},
		Spec:   template.Spec,
		Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimPending},
	}
	if diff := cmp.Diff(want, volumes.EphemeralClaim(pod, "tmp")); diff != "" {
		t.Errorf("claim (-want +got):\n%s", diff)
	}
	for _, other := range []string{"disk", "missing"} {
		if got := volumes.EphemeralClaim(pod, other); got != nil {
			t.Errorf("volume %s, which is not ephemeral, has claim %v", other, got)
		}
	}
}
