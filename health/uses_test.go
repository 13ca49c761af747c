package health

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestPodUsesOnlyServicesWhoseAddressItHas(t *testing.T) {
	s := newShop(t)
	s.create(&corev1.ConfigMap{ObjectMeta: inShop("settings"), Data: map[string]string{"PGHOST": "db"}})
	usesDB := func(pod *corev1.Pod) bool {
		pod.Namespace = "shop"
		used := servicesUsedBy(s.store.View(), pod)
		return len(used) == 1 && used[0].Name == "db"
	}
	with := func(c corev1.Container) *corev1.Pod {
		return &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{c}}}
	}
	for _, tc := range []struct {
		name, value string
		want        bool
	}{
		{"DB_HOST", "db", true},
		{"DATABASE_URL", "postgres://app:secret@db:5432/shop", true},
		{"DATABASE_URL", "jdbc:postgresql://db.shop.svc.cluster.local/shop", true},
		{"DSN", "user=app host=db-0.db port=5432", true},
		{"BROKERS", "other:9092,db.shop:9092", true},
		{"DB_NAME", "db", false},
		{"DB_HOST", "db.example.com", false},
		{"DB_HOST", "mail.db", false},
		{"DATABASE_URL", "postgres://db:1234@elsewhere/db", false},
	} {
		env := []corev1.EnvVar{{Name: tc.name, Value: tc.value}}
		if got := usesDB(with(corev1.Container{Env: env})); got != tc.want {
			t.Errorf("%s=%s: uses the Service = %t", tc.name, tc.value, got)
		}
	}

	settings := &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "settings"}}
	annotated := with(corev1.Container{})
	annotated.Annotations = map[string]string{object.UsesAnnotation: "gone, db"}
	for name, pod := range map[string]*corev1.Pod{
		"a ConfigMap":    with(corev1.Container{EnvFrom: []corev1.EnvFromSource{{ConfigMapRef: settings}}}),
		"an argument":    with(corev1.Container{Args: []string{"--database=db:5432"}}),
		"the annotation": annotated,
	} {
		if !usesDB(pod) {
			t.Errorf("the address in %s is not found", name)
		}
	}
}
