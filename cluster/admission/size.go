package admission

import (
	"slices"
	"sort"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// SizeRecord is on a Pod that got its size from a VerticalPodAutoscaler when it was created. It holds the
// resources that the containers would have had otherwise.
var SizeRecord = &record.Annotation[map[string]corev1.ResourceRequirements]{Key: "mainstay.dev/declared-resources"}

const (
	mebibyte = 1 << 20
	// minMemoryLimit is the lowest limit that Docker accepts.
	minMemoryLimit = 6 * mebibyte
	// maxSteps keeps a proportional limit far from overflowing.
	maxSteps = 1 << 30
)

// AutoscalerOf returns the VerticalPodAutoscaler that changes a workload's Pods, or nil. workload may be nil.
func AutoscalerOf(r state.Reader, workload object.Object) *vpaapi.VerticalPodAutoscaler {
	if workload == nil {
		return nil
	}
	for a := range state.List[*vpaapi.VerticalPodAutoscaler](r, workload.GetNamespace()) {
		ref := a.Spec.TargetRef
		if ref.Name == workload.GetName() && ref.Kind == object.KindOf(workload).Kind && a.Mode() != vpaapi.ModeOff {
			return a
		}
	}
	return nil
}

// ApplyRecommendation gives a new Pod the size that its workload's VerticalPodAutoscaler recommends. Call it after
// AdmitPod. Like AdmitPod, it accepts a shallow copy.
func ApplyRecommendation(r state.Reader, pod *corev1.Pod) {
	if state.Len[*vpaapi.VerticalPodAutoscaler](r) == 0 {
		return
	}
	_, workload := tables.Owners(r, pod)
	a := AutoscalerOf(r, workload)
	if a == nil || len(a.Status.Recommendation.ContainerRecommendations) == 0 {
		return
	}
	declared := map[string]corev1.ResourceRequirements{}
	for _, c := range pod.Spec.Containers {
		declared[c.Name] = c.Resources
	}
	sized, _ := Recommended(r, a, workload, pod)
	pod.Spec.Containers = sized.Spec.Containers
	SizeRecord.Set(pod, declared)
	pod.Status.QOSClass = qos.ComputePodQOS(pod)
}

// HasRecommendedSize reports whether ApplyRecommendation has changed a Pod.
func HasRecommendedSize(pod *corev1.Pod) bool { return SizeRecord.Has(pod) }

// WithDeclaredSize undoes ApplyRecommendation. It returns a shallow copy, or pod itself if there is nothing to undo.
func WithDeclaredSize(pod *corev1.Pod) *corev1.Pod {
	declared := SizeRecord.OrZero(pod)
	if declared == nil {
		return pod
	}
	bare := withOwnContainers(pod)
	for i := range bare.Spec.Containers {
		c := &bare.Spec.Containers[i]
		c.Resources = declared[c.Name]
	}
	SizeRecord.Delete(bare)
	return bare
}

func withOwnContainers(pod *corev1.Pod) *corev1.Pod {
	own := *pod
	own.Spec.Containers = slices.Clone(pod.Spec.Containers)
	return &own
}

// Recommended returns a shallow copy of an admitted Pod, with the recommended size instead of the declared one. If a
// LimitRange or a ResourceQuota does not allow all of it, the Pod gets as much as is allowed, and limitedBy names that
// object.
func Recommended(
	r state.Reader, a *vpaapi.VerticalPodAutoscaler, workload object.Object, declared *corev1.Pod,
) (sized *corev1.Pod, limitedBy string) {
	wanted := withOwnContainers(declared)
	for i := range wanted.Spec.Containers {
		c := &wanted.Spec.Containers[i]
		policy := a.PolicyFor(c.Name) // a commit may have changed it since the status was written
		for name, request := range policy.Clamp(a.Status.Recommendation.For(c.Name).Target) {
			limit, isLimited := c.Resources.Limits[name]
			if isLimited && policy.ControlledValues != vpaapi.RequestsOnly {
				limit = larger(ScaledLimit(c.Resources, name, request), lowestLimit(declared, c.Name, name))
				c.Resources.Limits = with(c.Resources.Limits, corev1.ResourceList{name: limit})
			}
			if isLimited && request.Cmp(limit) > 0 {
				request = limit
			}
			c.Resources.Requests = with(c.Resources.Requests, corev1.ResourceList{name: request})
		}
	}
	rules := sizeRulesFor(r, workload, declared)
	return Approach(declared, wanted, func(pod *corev1.Pod) bool { return rules.brokenBy(pod) == "" }),
		rules.brokenBy(wanted)
}

// ScaledLimit returns the limit that keeps its ratio to the request, if the request changes. A request of zero has no
// ratio, so its limit only rises to the new request.
func ScaledLimit(r corev1.ResourceRequirements, name corev1.ResourceName, request resource.Quantity) resource.Quantity {
	before := steps(r.Requests[name], name)
	if before == 0 {
		return larger(r.Limits[name], request)
	}
	return larger(quantityOf(steps(request, name)*steps(r.Limits[name], name)/before, name), request)
}

// lowestLimit returns the limit below which the engine would refuse to start a container.
func lowestLimit(pod *corev1.Pod, container string, name corev1.ResourceName) resource.Quantity {
	if name != corev1.ResourceMemory {
		return resource.Quantity{}
	}
	options, _ := dockeropts.ContainerOptionsOf(pod.Annotations, container) // they were validated with the commit
	return *resource.NewQuantity(max(minMemoryLimit, options.MemoryReservation), resource.BinarySI)
}

func larger(a, b resource.Quantity) resource.Quantity {
	if a.Cmp(b) < 0 {
		return b
	}
	return a
}

// steps returns an amount in the unit in which sizes change: millicores or mebibytes.
func steps(amount resource.Quantity, name corev1.ResourceName) float64 {
	if name == corev1.ResourceCPU {
		return float64(amount.MilliValue())
	}
	return amount.AsApproximateFloat64() / mebibyte
}

// quantityOf is the inverse of steps. It rounds down.
func quantityOf(steps float64, name corev1.ResourceName) resource.Quantity {
	whole := int64(min(steps, maxSteps))
	if name == corev1.ResourceCPU {
		return *resource.NewMilliQuantity(whole, resource.DecimalSI)
	}
	return *resource.NewQuantity(whole*mebibyte, resource.BinarySI)
}

// Approach returns a shallow copy of from, with a size as close to that of to as is allowed. The two must have the same
// containers. If nothing is allowed, the size stays the same.
func Approach(from, to *corev1.Pod, isAllowed func(*corev1.Pod) bool) *corev1.Pod {
	whole, shrunk := withOwnContainers(from), withOwnContainers(from)
	for i, c := range to.Spec.Containers {
		whole.Spec.Containers[i] = *podspec.WithSize(&from.Spec.Containers[i], c.Resources)
		for name, request := range c.Resources.Requests {
			if request.Cmp(from.Spec.Containers[i].Resources.Requests[name]) < 0 {
				shrunk = moved(shrunk, to, i, name, 1)
			}
		}
	}
	if isAllowed(whole) {
		return whole
	}
	pod := withOwnContainers(from)
	if isAllowed(shrunk) { // which makes room for what grows
		pod = shrunk
	}
	for i := range pod.Spec.Containers {
		for _, name := range podspec.ResizableResources() {
			const resolution = 1 << 20 // finer than one step, up to a tebibyte
			at := func(n int) *corev1.Pod { return moved(pod, to, i, name, float64(n)/resolution) }
			if n := sort.Search(resolution, func(n int) bool { return !isAllowed(at(n + 1)) }); n > 0 {
				pod = at(n)
			}
		}
	}
	return pod
}

// moved returns a shallow copy of from, in which one resource of container i has moved a part of the way to to.
func moved(from, to *corev1.Pod, i int, name corev1.ResourceName, part float64) *corev1.Pod {
	pod := withOwnContainers(from)
	r, goal := &pod.Spec.Containers[i].Resources, to.Spec.Containers[i].Resources
	request, isRequested := goal.Requests[name]
	if !isRequested {
		return pod
	}
	limit, isLimited := goal.Limits[name]
	if first, last := steps(r.Requests[name], name), steps(request, name); part < 1 {
		request = quantityOf(first+part*(last-first), name)
		if first == last || request.IsZero() || steps(request, name) < min(first, last) {
			return pod
		}
		if before, wasLimited := r.Limits[name]; wasLimited {
			growth := (steps(request, name) - first) * (steps(limit, name) - steps(before, name)) / (last - first)
			limit = larger(quantityOf(steps(before, name)+growth, name), request)
		}
	}
	r.Requests = with(r.Requests, corev1.ResourceList{name: request})
	if isLimited {
		r.Limits = with(r.Limits, corev1.ResourceList{name: limit})
	}
	return pod
}
