package conceal

import (
	"encoding/json"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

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
