package composeview

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestRewordNamesServicesAndVolumes(t *testing.T) {
	meta := func(name, kind, composeName string) metav1.ObjectMeta {
		labels := map[string]string{object.ComposeProjectLabel: "my_shop", labelPrefix + kind: composeName}
		return metav1.ObjectMeta{Namespace: "my-shop", Name: name, Labels: labels}
	}
	db := &appsv1.Deployment{ObjectMeta: meta("my-db", Service, "my_db")}
	manifest := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "my-shop", Name: "web"}}
	objects := []object.Object{
		db, manifest,
		&corev1.Service{ObjectMeta: meta("my-db", Service, "my_db")},
		&corev1.PersistentVolumeClaim{ObjectMeta: meta("db-data", Volume, "db_data")},
		&corev1.PersistentVolumeClaim{ObjectMeta: meta("my-db.image", Service, "my_db")},
	}
	find := func(kind object.Kind, namespace, name string) object.Object {
		for _, obj := range objects {
			if object.KindOf(obj).Kind == kind.Kind && obj.GetNamespace() == namespace && obj.GetName() == name {
				return obj
			}
		}
		return nil
	}
	for _, tc := range []struct {
		about         object.Object
		message, want string
	}{
		{nil, "Deployment my-shop/my-db: 0 of 2 Pods updated", "service my_shop/my_db: 0 of 2 replicas updated"},
		{nil, "PersistentVolumeClaim my-shop/db-data has not grown", "volume my_shop/db_data has not grown"},
		{db, "waits for Deployment my-db to roll out", "waits for service my_db to become healthy"},
		{db, `Claim db-data waits. persistentvolumeclaim "db-data"`, "Volume db_data waits. volume db_data"},
		{db, "The data of claim my-db.image.", "The data of volume my-db.image."},
		{db, "Pod my-db-1: container my-db exited", "replica my-db-1: container my_db exited"},
		{db, "waits for Job gone", "waits for Job gone"},
		{manifest, "Pod web-1: Readiness probe failed", "Pod web-1: Readiness probe failed"},
		{
			nil, "Deployment my-shop/web has no Pods: waits for Deployment my-db",
			"Deployment my-shop/web has no Pods: waits for service my_db",
		},
	} {
		got := Reword(tc.about, tc.message, find)
		if again := Reword(tc.about, got, find); got != tc.want || again != got {
			t.Errorf("%s\ngot  %s\nthen %s\nwant %s", tc.message, got, again, tc.want)
		}
	}
}

func TestArgumentIsNeverKindAndName(t *testing.T) {
	for project, want := range map[string]string{"shop": "shop/web", "ingress": ""} {
		if got := (&Part{Service, project, "web"}).Argument(); got != want {
			t.Errorf("project %s: got %q, want %q", project, got, want)
		}
	}
}
