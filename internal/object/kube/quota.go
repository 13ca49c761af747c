package kube

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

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

func quotaRow(r *row, q *corev1.ResourceQuota) {
	var requests, limits []string
	for _, resource := range slices.Sorted(maps.Keys(q.Status.Hard)) {
		used, hard := q.Status.Used[resource], q.Status.Hard[resource]
		cell := fmt.Sprintf("%s: %s/%s", resource, &used, &hard)
		if strings.HasPrefix(string(resource), "limits.") {
			limits = append(limits, cell)
		} else {
			requests = append(requests, cell)
		}
	}
	r.name()
	r.text("Request", "Usage and quota for resource requests and object counts.", strings.Join(requests, ", "))
	r.text("Limit", "Usage and quota for resource limits.", strings.Join(limits, ", "))
	r.age()
}

func limitRangeRow(r *row, l *corev1.LimitRange) {
	r.name()
	r.text("Created At", "When it was created.", l.CreationTimestamp.UTC().Format(time.RFC3339))
}
