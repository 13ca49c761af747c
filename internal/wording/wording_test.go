package wording

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

func composeMeta(name, label, composeName string) metav1.ObjectMeta {
	labels := map[string]string{object.ComposeProjectLabel: "my_shop", label: composeName}
	return metav1.ObjectMeta{Namespace: "my-shop", Name: name, Labels: labels}
}

func TestRefsNameServicesAndVolumes(t *testing.T) {
	type claim = corev1.PersistentVolumeClaim
	plain := metav1.ObjectMeta{Namespace: "my-shop", Name: "web"}
	db := composeMeta("my-db", object.ComposeServiceLabel, "my_db")
	data := Name(&claim{ObjectMeta: composeMeta("db-data", dockeropts.ComposeVolumeLabel, "db_data")})
	image := Name(&claim{ObjectMeta: composeMeta("my-db.image", object.ComposeServiceLabel, "my_db")})
	for _, tc := range []struct {
		got  any
		want string
	}{
		{Name(&appsv1.Deployment{ObjectMeta: db}), "service my_shop/my_db"},
		{Short(&appsv1.Deployment{ObjectMeta: db}), "service my_db"},
		{Short(&corev1.Pod{ObjectMeta: db}), "a replica of my_db"},
		{data.As("PersistentVolumeClaim"), "volume my_shop/db_data"},
		{data.Short().Capitalized(), "Volume db_data"},
		{data.Quoted(), "volume db_data"},
		{image.Short(), "volume my-db.image"},
		{Name(&appsv1.Deployment{ObjectMeta: plain}), "Deployment my-shop/web"},
		{Short(&corev1.Pod{ObjectMeta: plain}), "Pod web"},
		{Name(&claim{ObjectMeta: plain}), "claim my-shop/web"},
		{Name(&claim{ObjectMeta: plain}).As("PersistentVolumeClaim"), "PersistentVolumeClaim my-shop/web"},
		{Name(&claim{ObjectMeta: plain}).Quoted(), `persistentvolumeclaim "web"`},
		{Missing("Job", "my-shop", "gone").Short(), "Job gone"},
	} {
		if got := fmt.Sprint(tc.got); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestOnlyCodesAreWorded(t *testing.T) {
	for reader, want := range map[Reader]string{
		{}:                "2 Pods: Pods; Readiness probe failed: no Pod",
		{isCompose: true}: "2 replicas: Pods; healthcheck failed: no Pod",
	} {
		event := reader.Event("Unhealthy", "Readiness probe failed: no Pod")
		if got := reader.Sprintf("%d %s: %s; %s", 2, Pods, "Pods", event); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWordingsOfCodeTakeTheSameArguments(t *testing.T) {
	verbs := regexp.MustCompile(`%\w`)
	for code, w := range wordings {
		if w.compose == "" || !slices.Equal(verbs.FindAllString(w.kubernetes, -1), verbs.FindAllString(w.compose, -1)) {
			t.Errorf("%s: %q and %q", code, w.kubernetes, w.compose)
		}
	}
}

func TestComposeWordingsOmitGeneratedNames(t *testing.T) {
	rs := &appsv1.ReplicaSet{ObjectMeta: composeMeta("web-5d6bb4c774", object.ComposeServiceLabel, "web")}
	if got := For(rs).Text(NewReplicaSet, rs.Name, Short(rs)); got != "the new version of service web" {
		t.Error(got)
	}
	if got := (Reader{}).Text(NewReplicaSet, rs.Name, Short(rs)); got != `ReplicaSet "web-5d6bb4c774"` {
		t.Error(got)
	}
}
