package kube

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// strictLimitRange rejects defaults with which Docker would refuse to start a container.
func strictLimitRange(l *corev1.LimitRange) field.ErrorList {
	errs := strictMeta(l)
	for i, item := range l.Spec.Limits {
		limit := item.Default[corev1.ResourceMemory]
		if limit.Sign() > 0 && limit.Value() < minMemoryLimit {
			at := field.NewPath("spec", "limits").Index(i).Child("default").Key("memory")
			errs = append(errs, field.Invalid(at, limit.String(), memoryLimitDetail(limit)))
		}
	}
	return errs
}
