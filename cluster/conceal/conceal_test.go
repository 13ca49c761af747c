package conceal

import (
	"encoding/json"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func wantHidden(t *testing.T, obj object.Object, record string) string {
	t.Helper()
	obj.SetAnnotations(map[string]string{object.EncryptedAnnotation: record})
	sources := Sources{View: statetest.New(t).View()}
	text, err := json.Marshal(sources.Hide(object.KindOf(obj), obj))
	if err != nil || strings.Contains(string(text), "canary") || !strings.Contains(string(text), redact.HiddenField) {
		t.Errorf("%T with %s: %s, %v", obj, record, text, err)
	}
	return string(text)
}

func TestP11EveryDeclarableKindIsHidden(t *testing.T) {
	for _, kind := range object.StoredKinds() {
		if kind.Declarable {
			obj := kind.New()
			obj.SetLabels(map[string]string{"a": "canary"})
			wantHidden(t, obj, `{"metadata": {"labels": {"a": "digest"}}}`)
		}
	}
}

func TestP11PodsOfEveryWorkloadAreHidden(t *testing.T) {
	for _, kind := range object.StoredKinds() {
		if kind.Workload == nil {
			continue
		}
		steps := strings.Split(kind.Workload.PodSpec, ".")
		record := `{"` + strings.Join(steps, `": {"`) + `": {"hostname": "a", "priority": "b"}` +
			strings.Repeat("}", len(steps))
		pod := &corev1.Pod{Spec: corev1.PodSpec{Hostname: "canary", Priority: new(int32(7))}}
		pod.Status.Message = "cannot use canary"
		if !strings.Contains(wantHidden(t, pod, record), `"priority":7`) {
			t.Errorf("%s: a number is lost", kind.Kind)
		}
	}
}

func TestP11UnreadableRecordHidesEveryText(t *testing.T) {
	container := corev1.Container{Args: []string{"canary"}, Ports: []corev1.ContainerPort{{ContainerPort: 80}}}
	wantHidden(t, &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container}}}, `{"spec":`)
	wantHidden(t, &corev1.ConfigMap{Data: map[string]string{"a": "canary"}}, `{"data":`)
}

func TestP11DerivedObjectsAreHidden(t *testing.T) {
	meta := func(name, record string) metav1.ObjectMeta {
		m := metav1.ObjectMeta{Namespace: "default", Name: name, Labels: map[string]string{"a": "canary"}}
		m.Annotations = map[string]string{object.EncryptedAnnotation: record}
		return m
	}
	const label = `{"metadata": {"labels": {"a": "digest"}}}`
	set := &appsv1.StatefulSet{ObjectMeta: meta("my-db", `{"spec": {"volumeClaimTemplates": {"0": `+label+`}}}`)}
	set.Spec.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{{ObjectMeta: meta("its-data", "")}}
	pod := &corev1.Pod{}
	pod.ObjectMeta = meta("tool", `{"spec": {"volumes": {"0": {"ephemeral": {"volumeClaimTemplate": `+label+`}}}}}`)
	ephemeral := &corev1.PersistentVolumeClaim{ObjectMeta: meta("tool-tmp", "")}
	ephemeral.OwnerReferences = []metav1.OwnerReference{
		*metav1.NewControllerRef(pod, object.KindOf(pod).GroupVersionKind),
	}
	//lint:ignore SA1019 Endpoints are deprecated, but the API still serves them
	endpoints := &corev1.Endpoints{ObjectMeta: meta("web", "")}
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	cluster.Status.Level = object.Level
	store := statetest.New(t, cluster)
	statetest.Put(t, store, set, pod, &corev1.Service{ObjectMeta: meta("web", label)})
	sources := Sources{View: store.View()}
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: meta("its-data-my-db-0", "")}
	for _, derived := range []object.Object{claim, ephemeral, endpoints} {
		if got := sources.Hide(object.KindOf(derived), derived).GetLabels()["a"]; got != redact.HiddenField {
			t.Errorf("%T %s has the label %s", derived, derived.GetName(), got)
		}
	}
}
