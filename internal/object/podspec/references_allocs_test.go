package podspec_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// The store's indexes walk the references at each write of a Pod.
func TestReferencesAllocateNothing(t *testing.T) {
	from := []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{}}}
	spec := &corev1.PodSpec{Containers: []corev1.Container{{EnvFrom: from}}}
	found := 0
	allocations := testing.AllocsPerRun(100, func() {
		for range podspec.References(spec) {
			found++
		}
	})
	if allocations > 0 || found == 0 {
		t.Errorf("%v allocations for each walk, and %d references in all", allocations, found)
	}
}
