package writes

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
)

// FuzzProtobuf checks that a Pod that is accepted can be encoded again.
func FuzzProtobuf(f *testing.F) {
	container := corev1.Container{Name: "web"}
	container.Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Gi")}
	seed, err := (&corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container}}}).Marshal()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, message []byte) {
		envelope, err := (&runtime.Unknown{Raw: message}).Marshal()
		if err != nil {
			t.Fatal(err)
		}
		var pod corev1.Pod
		if decodeProtobuf(append([]byte(protobufMagic), envelope...), &pod) != nil {
			return
		}
		if _, err := pod.Marshal(); err != nil {
			t.Error(err)
		}
	})
}
