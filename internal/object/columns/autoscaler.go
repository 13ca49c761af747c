package columns

import (
	"fmt"
	"strconv"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxTargetsShown is how many metrics the Targets column lists.
const maxTargetsShown = 2

func autoscalerRow(r *row, a *autoscalingv2.HorizontalPodAutoscaler) {
	minPods := "<unset>"
	if a.Spec.MinReplicas != nil {
		minPods = strconv.Itoa(int(*a.Spec.MinReplicas))
	}
	r.name()
	r.text("Reference", "The workload that it scales.", a.Spec.ScaleTargetRef.Kind+"/"+a.Spec.ScaleTargetRef.Name)
	r.text("Targets", "The current and the target value of its metrics.", autoscalerTargets(a))
	r.text("MinPods", "The minimum number of replicas.", minPods)
	r.text("MaxPods", "The maximum number of replicas.", int64(a.Spec.MaxReplicas))
	r.text("Replicas", "The workload's current number of replicas.", int64(a.Status.CurrentReplicas))
	r.age()
}

func autoscalerTargets(a *autoscalingv2.HorizontalPodAutoscaler) string {
	if len(a.Spec.Metrics) == 0 {
		return "<none>"
	}
	shown := make([]string, min(len(a.Spec.Metrics), maxTargetsShown))
	for i := range shown {
		shown[i] = MetricText(a, i)
	}
	if more := len(a.Spec.Metrics) - len(shown); more > 0 {
		return fmt.Sprintf("%s + %d more...", strings.Join(shown, ", "), more)
	}
	return strings.Join(shown, ", ")
}

// MetricText returns the current and the target value of an autoscaler's metric i, such as "cpu: 35%/80%".
func MetricText(a *autoscalingv2.HorizontalPodAutoscaler, i int) string {
	m := &a.Spec.Metrics[i]
	target, _ := object.MetricTarget(m)
	if target == nil {
		return "<unknown type>"
	}
	var current autoscalingv2.MetricValueStatus
	if i < len(a.Status.CurrentMetrics) {
		current = currentValue(&a.Status.CurrentMetrics[i])
	}
	var values string
	switch {
	case target.AverageValue != nil && m.External != nil:
		values = quantityOrUnknown(current.AverageValue) + "/" + quantityOrUnknown(target.AverageValue) + " (avg)"
	case target.AverageValue != nil:
		values = quantityOrUnknown(current.AverageValue) + "/" + quantityOrUnknown(target.AverageValue)
	case target.AverageUtilization != nil:
		values = percentOrUnknown(current.AverageUtilization) + "/" + percentOrUnknown(target.AverageUtilization)
	default:
		values = quantityOrUnknown(current.Value) + "/" + quantityOrUnknown(target.Value)
	}
	if name, _ := object.MetricResource(m); name != "" {
		return string(name) + ": " + values
	}
	return values
}

func currentValue(s *autoscalingv2.MetricStatus) autoscalingv2.MetricValueStatus {
	switch {
	case s.Resource != nil:
		return s.Resource.Current
	case s.ContainerResource != nil:
		return s.ContainerResource.Current
	case s.Pods != nil:
		return s.Pods.Current
	case s.External != nil:
		return s.External.Current
	}
	return autoscalingv2.MetricValueStatus{}
}

func quantityOrUnknown(q *resource.Quantity) string {
	if q == nil {
		return "<unknown>"
	}
	return new(*q).String() // String caches its result in the receiver, which is shared
}

func percentOrUnknown(percent *int32) string {
	if percent == nil {
		return "<unknown>"
	}
	return fmt.Sprintf("%d%%", *percent)
}
