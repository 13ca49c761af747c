package kube

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// maxPoolDuration bounds the timeouts of a pool. Anything longer is probably a typo.
const maxPoolDuration = 7 * 24 * time.Hour

func defaultNodePools(pools []object.NodePoolSpec) {
	for i := range pools {
		p := &pools[i]
		p.JoinTimeout = cmp.Or(p.JoinTimeout, &metav1.Duration{Duration: object.DefaultJoinTimeout})
		p.ScaleDownAfter = cmp.Or(p.ScaleDownAfter, &metav1.Duration{Duration: object.DefaultScaleDownAfter})
	}
}

// validateNodePools checks the pools. podCIDR is invalid if the Cluster's is.
func validateNodePools(at *field.Path, pools []object.NodePoolSpec, podCIDR netip.Prefix) (errs field.ErrorList) {
	seen := map[string]bool{}
	total := 0
	for i := range pools {
		p := &pools[i]
		if seen[p.Name] {
			errs = append(errs, field.Duplicate(at.Index(i).Child("name"), p.Name))
		}
		seen[p.Name] = true
		total += int(max(ptr.Deref(p.Max, 0), 0))
		errs = append(errs, validateNodePool(at.Index(i), p)...)
	}
	if !podCIDR.IsValid() {
		return errs
	}
	if ranges := 1 << (nodeBits - podCIDR.Bits()); total >= ranges { // one node is not from a pool
		const format = "the pools allow %d machines, but podCIDR %s has room for only %d beside the first node: " +
			"lower max"
		errs = append(errs, field.Forbidden(at, fmt.Sprintf(format, total, podCIDR, ranges-1)))
	}
	return errs
}

func validateNodePool(at *field.Path, p *object.NodePoolSpec) (errs field.ErrorList) {
	if len(validation.IsDNS1123Label(p.Name)) > 0 || len(p.Name) > object.MaxPoolNameLength {
		const format = "must have at most %d lower-case letters, digits and hyphens, such as workers"
		errs = append(errs, field.Invalid(at.Child("name"), p.Name, fmt.Sprintf(format, object.MaxPoolNameLength)))
	}
	switch {
	case p.Min < 0:
		errs = append(errs, field.Invalid(at.Child("min"), p.Min, "must not be negative"))
	case p.Max == nil:
		errs = append(errs, field.Required(at.Child("max"), "set the most machines that the pool may have"))
	case *p.Max < p.Min:
		errs = append(errs, field.Invalid(at.Child("max"), *p.Max, fmt.Sprintf("must be at least min (%d)", p.Min)))
	}
	return slices.Concat(errs,
		validatePoolDuration(at.Child("joinTimeout"), p.JoinTimeout),
		validatePoolDuration(at.Child("scaleDownAfter"), p.ScaleDownAfter),
		validatePoolCapacity(at.Child("capacity"), p.Capacity),
		validatePoolLabels(at.Child("labels"), p.Labels),
		validatePoolTaints(at.Child("taints"), p.Taints))
}

func validatePoolDuration(at *field.Path, d *metav1.Duration) field.ErrorList {
	if d != nil && (d.Duration < time.Second || d.Duration > maxPoolDuration) {
		return field.ErrorList{field.Invalid(at, d.Duration.String(), "must be between 1s and 168h, such as 10m")}
	}
	return nil
}

func validatePoolCapacity(at *field.Path, capacity corev1.ResourceList) (errs field.ErrorList) {
	if capacity.Cpu().IsZero() || capacity.Memory().IsZero() {
		errs = append(errs, field.Required(at, "set the cpu and memory of one machine, such as {cpu: 4, memory: 15Gi}"))
	}
	reported := []corev1.ResourceName{
		corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage, corev1.ResourcePods, podspec.GPU,
	}
	for _, name := range slices.Sorted(maps.Keys(capacity)) {
		switch amount := capacity[name]; {
		case !slices.Contains(reported, name) && podspec.HugePageSize(name) == 0:
			errs = append(errs, field.NotSupported(at.Key(string(name)), name, append(reported, "hugepages-SIZE")))
		case amount.Sign() < 0:
			errs = append(errs, field.Invalid(at.Key(string(name)), amount.String(), "must not be negative"))
		}
	}
	return errs
}

// validatePoolLabels allows the architecture, although the agent sets it: the first machine is not there to ask.
func validatePoolLabels(at *field.Path, labels map[string]string) field.ErrorList {
	errs := append(metavalidation.ValidateLabels(labels, at), reservedNodeLabelErrors(at, labels)...)
	for _, key := range []string{corev1.LabelHostname, corev1.LabelOSStable} {
		if _, declared := labels[key]; declared {
			errs = append(errs, field.Forbidden(at.Key(key), "is set by the node's agent: remove it"))
		}
	}
	return errs
}

func validatePoolTaints(at *field.Path, taints []corev1.Taint) (errs field.ErrorList) {
	effects := []corev1.TaintEffect{
		corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule, corev1.TaintEffectNoExecute,
	}
	for i, taint := range taints {
		at := at.Index(i)
		errs = append(errs, metavalidation.ValidateLabelName(taint.Key, at.Child("key"))...)
		for _, problem := range validation.IsValidLabelValue(taint.Value) {
			errs = append(errs, field.Invalid(at.Child("value"), taint.Value, problem))
		}
		switch {
		case !slices.Contains(effects, taint.Effect):
			errs = append(errs, field.NotSupported(at.Child("effect"), taint.Effect, effects))
		case strings.HasPrefix(taint.Key, lifecycleTaintPrefix) || strings.HasPrefix(taint.Key, reservedPrefix):
			errs = append(errs, field.Forbidden(at.Child("key"), "is managed by the cluster: use another key"))
		case taint.TimeAdded != nil:
			errs = append(errs, field.Forbidden(at.Child("timeAdded"), "is set by the cluster: remove it"))
		case slices.ContainsFunc(taints[:i], func(t corev1.Taint) bool { return t.MatchTaint(&taint) }):
			errs = append(errs, field.Duplicate(at, taint.ToString()))
		}
	}
	return errs
}
