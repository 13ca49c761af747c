package kube

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// wantOneError checks that there is one error and that it contains want. If want is empty, there must be none.
func wantOneError(t *testing.T, name string, errs field.ErrorList, want string) {
	t.Helper()
	if len(errs) != min(1, len(want)) || want != "" && !strings.Contains(errs[0].Error(), want) {
		t.Errorf("%s: errors = %v, want %q", name, errs, want)
	}
}

func TestContainersMayRequestDevicesAndHugePages(t *testing.T) {
	for name, want := range map[string]string{
		"nvidia.com/gpu": "",
		"hugepages-2Mi":  "",
		"gpu":            "is not supported",
	} {
		amounts := map[string]any{name: "1"}
		c := map[string]any{"resources": map[string]any{"requests": amounts}}
		raw := map[string]any{"spec": map[string]any{"containers": []any{c}}}
		errs, _ := Review(object.KindFor[*corev1.Pod](), raw)
		wantOneError(t, name, errs, want)
	}
}

func TestHugePagesVolumeRequiresRequest(t *testing.T) {
	for _, tc := range []struct{ medium, requested, want string }{
		{"HugePages", "2Mi", ""},
		{"HugePages-1Gi", "2Mi 1Gi", ""},
		{"HugePages", "", "requests huge pages"},
		{"HugePages", "2Mi 1Gi", "specify one"},
		{"HugePages-1Gi", "2Mi", "requests hugepages-1Gi"},
	} {
		pod := barePod()
		limits := corev1.ResourceList{"memory": resource.MustParse("1Gi")}
		for size := range strings.FieldsSeq(tc.requested) {
			limits[corev1.ResourceName("hugepages-"+size)] = resource.MustParse("1Gi")
		}
		pod.Spec.Containers[0].Resources.Limits = limits
		pod.Spec.Volumes = []corev1.Volume{{Name: "v"}}
		pod.Spec.Volumes[0].EmptyDir = &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMedium(tc.medium)}
		Default(pod)
		wantOneError(t, tc.medium+" with "+tc.requested, Validate(pod), tc.want)
	}
}

func TestNodeExtendedResourcesValidation(t *testing.T) {
	node := &corev1.Node{}
	node.Name = "n1"
	for offered, want := range map[string]string{
		"a.io/x=1, a.io/y=0":  "",
		"a.io/x=0.5":          "must be an integer",
		"a.io/x":              "must be an integer",
		"a.io/x=1,a.io/x=2":   "twice",
		"cpu=64":              "not a valid extended resource name",
		"kubernetes.io/cpu=1": "reserved",
		"nvidia.com/gpu=1":    "detected by the node's agent",
	} {
		node.Annotations = map[string]string{podspec.ResourcesAnnotation: offered}
		wantOneError(t, offered, Validate(node), want)
	}
	node.Annotations, node.Labels = nil, map[string]string{podspec.RuntimeLabel("runsc"): "true"}
	wantOneError(t, "a runtime's label", Validate(node), "daemon.json")
}
