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

	"github.com/mainstay-cluster/mainstay/node/usage"
	"github.com/mainstay-cluster/mainstay/object"
)

// Programs often use much cpu while they start, which says nothing about their load. These are Kubernetes' defaults.
const (
	// startup is how long after its start a Pod's cpu usage counts only if it was Ready during the whole measurement.
	startup = 5 * time.Minute
	// firstReadiness is how soon after a Pod's start a change to not Ready means that it has never been Ready.
	firstReadiness = 30 * time.Second
)

// metric evaluates one metric of an autoscaler. All values are in thousandths, as Quantity.MilliValue returns them.
type metric struct {
	*autoscalingv2.MetricSpec
	input
	autoscaler *hpa
	lastScaled time.Time
}

// proposal is the replica count that would bring one metric to its target.
type proposal struct {
	replicas int32
	current  autoscalingv2.MetricValueStatus
	title    string // of the metric
}

// title names the metric in messages.
func (m *metric) title() string {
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

func (m *metric) status(current autoscalingv2.MetricValueStatus) autoscalingv2.MetricStatus {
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

func (m *metric) propose() (proposal, error) {
	target, _ := object.MetricTarget(m.MetricSpec)
	if target == nil {
		return proposal{}, errors.New("it is not supported")
	}
	var answer reading
	if query := queryOf(m.autoscaler.Namespace, m.MetricSpec); query != "" {
		if answer = m.series(query); answer.err != nil {
			return proposal{}, answer.err
		}
	}
	if m.External != nil {
		return m.proposeExternal(target, answer)
	}
	c, err := m.takeCensus(target, answer)
	if err != nil {
		return proposal{}, err
	}
	if c.measured.pods == 0 {
		return proposal{}, errors.New("no Ready Pod has been measured")
	}
	p := proposal{replicas: m.replicasFor(c)}
	p.current.AverageValue = m.quantity(c.measured.used / float64(c.measured.pods))
	if percent := target.AverageUtilization; percent != nil {
		p.current.AverageUtilization = new(wholeNumber(c.measured.ratio()*float64(*percent) + epsilon))
	}
	return p, nil
}

// tally sums up some Pods.
type tally struct {
	pods   int
	used   float64
	target float64 // what they would use if they were exactly on target
}

func (t tally) plus(other tally) tally {
	return tally{t.pods + other.pods, t.used + other.used, t.target + other.target}
}

func (t tally) ratio() float64 { return t.used / t.target }

// census sorts a workload's Pods by what is known about them.
type census struct {
	measured tally
	missing  tally // running, but without a measurement; used is a cautiously high guess
	starting tally // not yet doing their share of the work; used is zero
}

// takeCensus measures each Pod. answer has the values of a Pods metric.
func (m *metric) takeCensus(target *autoscalingv2.MetricTarget, answer reading) (c census, err error) {
	for _, pod := range m.pods {
		one := tally{pods: 1}
		var guess float64
		if percent := target.AverageUtilization; percent != nil {
			request, err := m.request(pod)
			if err != nil {
				return c, err
			}
			one.target = request * float64(*percent) / 100
			guess = max(one.target, request)
		} else {
			one.target = thousandths(target.AverageValue)
			guess = one.target
		}
		used, known := answer.values[pod.Name]
		report := m.report(pod.Spec.NodeName)
		if m.Pods == nil {
			used, known = m.used(pod, report)
		}
		switch {
		case pod.Status.Phase == corev1.PodPending || pod.Status.Phase == "", known && m.startingUp(pod, report):
			c.starting = c.starting.plus(one)
		case !known:
			one.used = guess
			c.missing = c.missing.plus(one)
		default:
			one.used = used
			c.measured = c.measured.plus(one)
		}
	}
	return c, nil
}

// request returns how much of the metric's resource a Pod requests.
func (m *metric) request(pod *corev1.Pod) (sum float64, err error) {
	name, container := object.MetricResource(m.MetricSpec)
	containers := object.MeasuredContainers(&pod.Spec, container)
	if len(containers) == 0 {
		return 0, errors.New("a Pod has no container of that name")
	}
	for _, c := range containers {
		request, ok := c.Resources.Requests[name]
		if !ok {
			return 0, fmt.Errorf("container %s has no resources.requests.%s, which utilization refers to", c.Name, name)
		}
		sum += thousandths(&request)
	}
	if sum <= 0 {
		return 0, fmt.Errorf("resources.requests.%s is zero, so there is no utilization", name)
	}
	return sum, nil
}

// used returns how much of the metric's resource a Pod uses. known is false unless the report has all containers that
// count, because a Pod with a crashed container would otherwise seem idle.
func (m *metric) used(pod *corev1.Pod, report *usage.Report) (sum float64, known bool) {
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

// startingUp reports whether the metric is cpu, and a Pod's measurement may include its start.
func (m *metric) startingUp(pod *corev1.Pod, report *usage.Report) bool {
	if name, _ := object.MetricResource(m.MetricSpec); name != corev1.ResourceCPU {
		return false
	}
	ready := object.PodCondition(pod, corev1.PodReady)
	if ready.Status == "" || pod.Status.StartTime == nil {
		return true
	}
	// All these times come from the node's clock.
	started, changed := pod.Status.StartTime.Time, ready.LastTransitionTime.Time
	unready := ready.Status == corev1.ConditionFalse
	if report.At.Sub(started) < startup {
		return unready || report.At.Add(-report.Window).Before(changed)
	}
	return unready && changed.Sub(started) < firstReadiness
}

// replicasFor returns the replica count that brings the Pods' average to the target. Pods without a usable measurement
// damp the change: they count as idle when scaling up, and as fully loaded when scaling down.
func (m *metric) replicasFor(c census) int32 {
	all := c.measured
	if all.ratio() > 1 {
		c.missing.used = 0
		all = all.plus(c.missing).plus(c.starting)
	} else {
		all = all.plus(c.missing)
	}
	ratio := all.ratio()
	if reversed := (ratio > 1) != (c.measured.ratio() > 1); reversed {
		return m.replicas
	}
	return m.toward(ratio, ratio*float64(all.pods))
}

// proposeExternal evaluates a metric that is one number for the whole workload.
func (m *metric) proposeExternal(target *autoscalingv2.MetricTarget, answer reading) (p proposal, err error) {
	value, known := answer.values[""]
	if !known {
		return p, errors.New("no series in Prometheus matches it")
	}
	if target.AverageValue != nil {
		needed := value / thousandths(target.AverageValue)
		replicas := float64(max(m.replicas, 1))
		p.current.AverageValue = m.quantity(value / replicas)
		p.replicas = m.toward(needed/replicas, needed)
		return p, nil
	}
	ready := 0
	for _, pod := range m.pods {
		if object.PodCondition(pod, corev1.PodReady).Status == corev1.ConditionTrue {
			ready++
		}
	}
	p.current.Value = m.quantity(value)
	p.replicas = m.replicas
	// A value from before the last change has been acted on. Using it again would multiply the change.
	if answer.at.After(m.lastScaled) && ready > 0 {
		ratio := value / thousandths(target.Value)
		p.replicas = m.toward(ratio, ratio*float64(ready))
	}
	return p, nil
}

// epsilon absorbs floating-point errors, so that exactly three Pods' worth of load never rounds up to four.
const epsilon = 1e-9

// toward rounds the needed replicas up. ratio is the metric's value divided by its target; within the tolerance, the
// current count stays. A ratio above 1 never scales down, and one below 1 never scales up, even while the number of
// Pods differs from replicas, as it does during a rollout.
func (m *metric) toward(ratio, needed float64) int32 {
	up, down := rulesOf(m.autoscaler)
	replicas := wholeNumber(math.Ceil(needed - epsilon))
	switch {
	case ratio > 1+up.tolerance+epsilon:
		return max(replicas, m.replicas)
	case ratio < 1-down.tolerance-epsilon:
		return min(replicas, m.replicas)
	}
	return m.replicas
}

// quantity converts a value in thousandths for the status.
func (m *metric) quantity(value float64) *resource.Quantity {
	const largest = 1 << 62
	if name, _ := object.MetricResource(m.MetricSpec); name == corev1.ResourceMemory {
		return resource.NewQuantity(int64(min(value/1000, largest))&^1023, resource.BinarySI) // in whole KiB
	}
	return resource.NewMilliQuantity(int64(min(value, largest)), resource.DecimalSI)
}

func thousandths(q *resource.Quantity) float64 { return 1000 * q.AsApproximateFloat64() }

// wholeNumber rounds down, without overflow.
func wholeNumber(f float64) int32 { return int32(min(max(f, 0), math.MaxInt32)) }
