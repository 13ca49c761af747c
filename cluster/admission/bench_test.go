package admission_test

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
)

// BenchmarkCheck checks one namespace that has a quota, a LimitRange and many Deployments.
func BenchmarkCheck(b *testing.B) {
	quota, limits := &corev1.ResourceQuota{}, &corev1.LimitRange{}
	quota.Spec.Hard = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1M")}
	core := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}
	limits.Spec.Limits = []corev1.LimitRangeItem{
		{Type: corev1.LimitTypeContainer, Default: core, DefaultRequest: core},
	}
	for _, n := range []int{1000, 10_000} {
		all := []admission.Declared{{Object: quota}, {Object: limits}}
		for range n {
			d := &appsv1.Deployment{}
			d.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main"}}
			all = append(all, admission.Declared{Object: d})
		}
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				if found := admission.Check(all); len(found) > 0 {
					b.Fatal(found)
				}
			}
		})
	}
}
