package autoscaler

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

// Programs often use a lot of CPU during startup, which says nothing about their load. These are Kubernetes' defaults.
const (
	// cpuInitializationPeriod is a period after a Pod starts. During this period, the Pod's CPU usage counts only if
	// the Pod was Ready for the whole measurement window.
	cpuInitializationPeriod = 5 * time.Minute
	// initialReadinessDelay is a period after a Pod starts. If the Pod became not Ready within this period, it is
	// assumed never to have been Ready.
	initialReadinessDelay = 30 * time.Second
)

// metricEvaluator evaluates one metric of an autoscaler. All values are in thousandths, as Quantity.MilliValue returns
// them.
type metricEvaluator struct {
	*autoscalingv2.MetricSpec
	workloadState
	autoscaler *hpa
	lastScaled time.Time
}

// proposal is the replica count that would bring one metric to its target.
type proposal struct {
	replicas   int32
	current    autoscalingv2.MetricValueStatus
	metricName string
}

// displayName names the metric in messages.
func (m *metricEvaluator) displayName() string {
	switch name, container := object.MetricResource(m.MetricSpec); {
	case container != "":
		return fmt.Sprintf("%s of container %s", name, container)
	case name != "":
		return string(name)
	case m.Pods != nil:
		return "pods metric " + m.Pods.Metric.Name
	case m.External != nil:
		return "external metric " + m.External.Metric.Name
	}
	return "metric of type " + string(m.Type)
}

func (m *metricEvaluator) status(current autoscalingv2.MetricValueStatus) autoscalingv2.MetricStatus {
	s := autoscalingv2.MetricStatus{Type: m.Type}
	switch name, container := object.MetricResource(m.MetricSpec); {
	case container != "":
		s.ContainerResource = &autoscalingv2.ContainerResourceMetricStatus{
			Name:      name,
			Container: container,
			Current:   current,
		}
	case name != "":
		s.Resource = &autoscalingv2.ResourceMetricStatus{Name: name, Current: current}
	case m.Pods != nil:
		s.Pods = &autoscalingv2.PodsMetricStatus{Metric: m.Pods.Metric, Current: current}
	default:
		s.External = &autoscalingv2.ExternalMetricStatus{Metric: m.External.Metric, Current: current}
	}
	return s
}

func (m *metricEvaluator) propose() (proposal, error) {
	target, _ := object.MetricTarget(m.MetricSpec)
	if target == nil {
		return proposal{}, errors.New("this metric type is not supported")
	}
	var result queryResult
	if query := queryOf(m.autoscaler.Namespace, m.MetricSpec); query != "" {
		result = m.series(query)
		if result.err != nil {
			return proposal{}, result.err
		}
	}
	if m.External != nil {
		return m.proposeExternal(target, result)
	}
	groups, err := m.groupPods(target, result)
	if err != nil {
		return proposal{}, err
	}
	if groups.measured.pods == 0 {
		return proposal{}, errors.New("did not receive metrics for any ready Pod")
	}
	p := proposal{replicas: m.replicasFor(groups)}
	p.current.AverageValue = m.quantity(groups.measured.used / float64(groups.measured.pods))
	if percent := target.AverageUtilization; percent != nil {
		p.current.AverageUtilization = new(floorToInt32(groups.measured.ratio()*float64(*percent) + epsilon))
	}
	return p, nil
}

// podUsage is the total usage of some Pods.
type podUsage struct {
	pods   int
	used   float64
	target float64 // total usage if every Pod were exactly on target
}

func (u podUsage) plus(other podUsage) podUsage {
	return podUsage{u.pods + other.pods, u.used + other.used, u.target + other.target}
}

func (u podUsage) ratio() float64 { return u.used / u.target }

// podGroups groups a workload's Pods by whether their metrics are usable.
type podGroups struct {
	measured podUsage
	missing  podUsage // running, but without a measurement; used is a conservatively high estimate
	unready  podUsage // not yet doing their share of the work; used is zero
}

// groupPods measures each Pod. result has the values of a Pods metric.
func (m *metricEvaluator) groupPods(
	target *autoscalingv2.MetricTarget, result queryResult,
) (groups podGroups, err error) {
	for _, pod := range m.pods {
		single := podUsage{pods: 1}
		var estimate float64
		if percent := target.AverageUtilization; percent != nil {
			request, err := m.podRequest(pod)
			if err != nil {
				return groups, err
			}
			single.target = request * float64(*percent) / 100
			estimate = max(single.target, request)
		} else {
			single.target = milliValue(target.AverageValue)
			estimate = single.target
		}
		used, known := result.values[pod.Name]
		report := m.report(pod.Spec.NodeName)
		if m.Pods == nil {
			used, known = m.usageOf(pod, report)
		}
		switch {
		case pod.Status.Phase == corev1.PodPending || pod.Status.Phase == "", known && m.startingUp(pod, report):
			groups.unready = groups.unready.plus(single)
		case !known:
			single.used = estimate
			groups.missing = groups.missing.plus(single)
		default:
			single.used = used
			groups.measured = groups.measured.plus(single)
		}
	}
	return groups, nil
}

// podRequest returns how much of the metric's resource a Pod requests.
func (m *metricEvaluator) podRequest(pod *corev1.Pod) (sum float64, err error) {
	name, container := object.MetricResource(m.MetricSpec)
	containers := object.MeasuredContainers(&pod.Spec, container)
	if len(containers) == 0 {
		return 0, errors.New("a Pod does not have the specified container")
	}
	for _, c := range containers {
		request, ok := c.Resources.Requests[name]
		if !ok {
			return 0, fmt.Errorf("container %s is missing resources.requests.%s, which a utilization target needs",
				c.Name, name)
		}
		sum += milliValue(&request)
	}
	if sum <= 0 {
		return 0, fmt.Errorf("resources.requests.%s is zero, so utilization cannot be calculated", name)
	}
	return sum, nil
}

// usageOf returns how much of the metric's resource a Pod uses. known is false if any measured container is missing
// from the report. A Pod with a crashed container would otherwise seem idle.
func (m *metricEvaluator) usageOf(pod *corev1.Pod, report *usage.Report) (sum float64, known bool) {
	name, container := object.MetricResource(m.MetricSpec)
	measured := report.Pod(string(pod.UID))
	for _, c := range object.MeasuredContainers(&pod.Spec, container) {
		i := slices.IndexFunc(measured, func(u usage.Container) bool { return u.Name == c.Name })
		switch {
		case i < 0:
			return 0, false
		case name == corev1.ResourceCPU:
			sum += float64(measured[i].Millicores)
		default:
			sum += 1000 * float64(measured[i].Memory)
		}
		known = true
	}
	return sum, known
}

// startingUp reports whether the metric is CPU and the Pod's measurement may include its startup.
func (m *metricEvaluator) startingUp(pod *corev1.Pod, report *usage.Report) bool {
	if name, _ := object.MetricResource(m.MetricSpec); name != corev1.ResourceCPU {
		return false
	}
	ready := podstatus.PodCondition(pod, corev1.PodReady)
	if ready.Status == "" || pod.Status.StartTime == nil {
		return true
	}
	// All these times come from the node's clock.
	started, changed := pod.Status.StartTime.Time, ready.LastTransitionTime.Time
	unready := ready.Status == corev1.ConditionFalse
	if report.At.Sub(started) < cpuInitializationPeriod {
		return unready || report.At.Add(-report.Window).Before(changed)
	}
	return unready && changed.Sub(started) < initialReadinessDelay
}

// replicasFor returns the replica count that brings the Pods' average to the target. Pods without a usable measurement
// dampen the change: they count as idle when scaling up, and as fully loaded when scaling down.
func (m *metricEvaluator) replicasFor(groups podGroups) int32 {
	all := groups.measured
	if all.ratio() > 1 {
		groups.missing.used = 0
		all = all.plus(groups.missing).plus(groups.unready)
	} else {
		all = all.plus(groups.missing)
	}
	ratio := all.ratio()
	if reversed := (ratio > 1) != (groups.measured.ratio() > 1); reversed {
		return m.replicas
	}
	return m.applyTolerance(ratio, ratio*float64(all.pods))
}

// proposeExternal evaluates a metric that is one number for the whole workload.
func (m *metricEvaluator) proposeExternal(
	target *autoscalingv2.MetricTarget, result queryResult,
) (p proposal, err error) {
	value, known := result.values[""]
	if !known {
		return p, errors.New("no matching series in Prometheus")
	}
	if target.AverageValue != nil {
		needed := value / milliValue(target.AverageValue)
		replicas := float64(max(m.replicas, 1))
		p.current.AverageValue = m.quantity(value / replicas)
		p.replicas = m.applyTolerance(needed/replicas, needed)
		return p, nil
	}
	ready := 0
	for _, pod := range m.pods {
		if podstatus.PodCondition(pod, corev1.PodReady).Status == corev1.ConditionTrue {
			ready++
		}
	}
	p.current.Value = m.quantity(value)
	p.replicas = m.replicas
	// A value that predates the last rescale has already been acted on. Using it again would multiply the change.
	if result.sentAt.After(m.lastScaled) && ready > 0 {
		ratio := value / milliValue(target.Value)
		p.replicas = m.applyTolerance(ratio, ratio*float64(ready))
	}
	return p, nil
}

// epsilon absorbs floating-point errors, so that exactly three Pods' worth of load never rounds up to four.
const epsilon = 1e-9

// applyTolerance rounds the needed replicas up. ratio is the metric's value divided by its target; within the
// tolerance, the current count stays. A ratio above 1 never scales down, and a ratio below 1 never scales up. This
// matters during a rollout, when the number of Pods differs from replicas.
func (m *metricEvaluator) applyTolerance(ratio, needed float64) int32 {
	up, down := scalingRulesOf(m.autoscaler)
	replicas := floorToInt32(math.Ceil(needed - epsilon))
	switch {
	case ratio > 1+up.tolerance+epsilon:
		return max(replicas, m.replicas)
	case ratio < 1-down.tolerance-epsilon:
		return min(replicas, m.replicas)
	}
	return m.replicas
}

// quantity converts a value in thousandths for the status.
func (m *metricEvaluator) quantity(value float64) *resource.Quantity {
	const largest = 1 << 62
	if name, _ := object.MetricResource(m.MetricSpec); name == corev1.ResourceMemory {
		return resource.NewQuantity(int64(min(value/1000, largest))&^1023, resource.BinarySI) // in whole KiB
	}
	return resource.NewMilliQuantity(int64(min(value, largest)), resource.DecimalSI)
}

func milliValue(q *resource.Quantity) float64 { return 1000 * q.AsApproximateFloat64() }

// floorToInt32 rounds down, without overflow.
func floorToInt32(f float64) int32 { return int32(min(max(f, 0), math.MaxInt32)) }
