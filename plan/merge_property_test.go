package plan_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"pgregory.net/rapid"

	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// randomDeployment draws each field from few values, so that two Deployments often agree in some of them.
func randomDeployment(t *rapid.T, label string) *appsv1.Deployment {
	small := func(what string) int { return rapid.IntRange(0, 2).Draw(t, label+" "+what) }
	d := &appsv1.Deployment{}
	d.Labels = randomStringMap(t, label+" label")
	if n := small("replicas"); n > 0 {
		d.Spec.Replicas = new(int32(n))
	}
	d.Spec.MinReadySeconds = int32(small("minReady"))
	if n := small("surge"); n > 0 {
		surge := intstr.FromInt32(int32(n))
		d.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxSurge: &surge}
	}
	for i := range small("containers") + 1 {
		c := corev1.Container{Name: fmt.Sprintf("c%d", i), Image: fmt.Sprintf("i%d", small("image"))}
		for j := range small("ports") {
			c.Ports = append(c.Ports, corev1.ContainerPort{
				ContainerPort: 53,
				Protocol:      []corev1.Protocol{"TCP", "UDP"}[j],
			})
		}
		for name, value := range randomStringMap(t, label+" env") {
			c.Env = append(c.Env, corev1.EnvVar{Name: name, Value: value})
		}
		d.Spec.Template.Spec.Containers = append(d.Spec.Template.Spec.Containers, c)
	}
	return d
}

func randomStringMap(t *rapid.T, label string) map[string]string {
	keys := rapid.SampledFrom([]string{"a", "b", "c"})
	values := rapid.SampledFrom([]string{"", "1", "2"})
	return rapid.MapOfN(keys, values, 0, 3).Draw(t, label)
}

// ignoreOrderAndEmpty ignores the order of environment variables, and whether something empty is nil.
var ignoreOrderAndEmpty = cmp.Options{
	cmpopts.EquateEmpty(),
	cmpopts.SortSlices(func(a, b corev1.EnvVar) bool { return a.Name < b.Name }),
}

func TestMergeProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := randomDeployment(t, "base")
		want := randomDeployment(t, "want")
		live := randomDeployment(t, "live")
		untouched := [3]*appsv1.Deployment{base.DeepCopy(), want.DeepCopy(), live.DeepCopy()}

		if got := fielddiff.Merge(base, want, base); !cmp.Equal(want, got, ignoreOrderAndEmpty) {
			t.Errorf("only Git changed the object, but the result is not what Git declares (-want +got):\n%s",
				cmp.Diff(want, got, ignoreOrderAndEmpty))
		}
		if got := fielddiff.Merge(base, base, live); !cmp.Equal(live, got, ignoreOrderAndEmpty) {
			t.Errorf("Git changed nothing, but the live object changes (-want +got):\n%s",
				cmp.Diff(live, got, ignoreOrderAndEmpty))
		}
		merged := fielddiff.Merge(base, want, live)
		if again := fielddiff.Merge(want, want, merged); !cmp.Equal(merged, again, ignoreOrderAndEmpty) {
			t.Errorf(
				"merging a second time changes the result (-want +got):\n%s",
				cmp.Diff(merged, again, ignoreOrderAndEmpty),
			)
		}
		if diff := cmp.Diff(untouched, [3]*appsv1.Deployment{base, want, live}); diff != "" {
			t.Errorf("an input was modified:\n%s", diff)
		}
	})
}

func TestDiffIsEmptyOnlyForEqualObjects(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := randomDeployment(t, "a"), randomDeployment(t, "b")
		got := fielddiff.Diff(a, b)
		equal := cmp.Equal(a, b, cmpopts.EquateEmpty())
		if equal != (len(got) == 0) {
			t.Errorf("equal = %v, but Diff returns %v", equal, got)
		}
	})
}
