package oneoff

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// storeWith returns the store of a cluster at the newest level.
func storeWith(t *testing.T, objects ...object.Object) *state.Store {
	cluster := &object.Cluster{}
	cluster.Name, cluster.Status.Level = "home", object.Level
	s := statetest.New(t, cluster)
	statetest.Put(t, s, objects...)
	return s
}

func meta(name, after string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace:   "shop",
		Name:        name,
		Labels:      map[string]string{object.ComposeProjectLabel: "shop"},
		Annotations: map[string]string{object.AfterAnnotation: after},
	}
}

// service returns a Deployment that writes to a claim of its own name.
func service(name, after string) *appsv1.Deployment {
	d := &appsv1.Deployment{ObjectMeta: meta(name, after)}
	volume := corev1.Volume{Name: "data"}
	volume.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}
	d.Spec.Template.Spec.Volumes = []corev1.Volume{volume}
	d.Spec.Template.Spec.Containers = []corev1.Container{{VolumeMounts: []corev1.VolumeMount{{Name: "data"}}}}
	return d
}

func TestClaimsFollowTheDependenciesOfAJob(t *testing.T) {
	schema := &batchv1.Job{ObjectMeta: meta("schema", "Deployment/db")}
	view := storeWith(t, service("db", ""), service("pooler", "Deployment/db:started"), schema).View()
	for after, want := range map[string]string{
		"":                                "[]",
		"Deployment/missing":              "[]",
		"Deployment/db":                   "[shop/db]",
		"Deployment/pooler":               "[shop/pooler shop/db]",
		"Deployment/db,Deployment/pooler": "[shop/db shop/pooler]",
		"Job/schema":                      "[shop/db]",
	} {
		if got := fmt.Sprint(Claims(view, &batchv1.Job{ObjectMeta: meta("job", after)})); got != want {
			t.Errorf("after %q: got %s, want %s", after, got, want)
		}
	}
	if got := fmt.Sprint(Claims(view, service("web", "Deployment/db"))); got != "[shop/web]" {
		t.Errorf("a service can change %s", got)
	}
}

func TestP17NoJobRunsAgainBesideOlderServers(t *testing.T) {
	for level, want := range map[int]bool{object.OverlapLevel - 1: false, object.OverlapLevel: true} {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
		cluster.Status.Level = level
		job := &batchv1.Job{ObjectMeta: meta("migrate", "")}
		if got := FollowsRestores(statetest.New(t, cluster).View(), job); got != want {
			t.Errorf("level %d: got %t", level, got)
		}
	}
}
