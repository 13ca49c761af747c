package autoscaler

import (
	"fmt"
	"slices"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/usage"
	"github.com/mainstay-cluster/mainstay/object"
)

// warmUp is how long measurements may be incomplete after a leader first sees an autoscaler: the agents have yet to
// report to a new leader, and new Pods have yet to be measured. Meanwhile nothing is scaled down, and missing
// measurements cause no warning.
const warmUp = usage.Fresh

// input is the state of a workload, with its measurements.
type input struct {
	now      time.Time
	replicas int32                           // its spec.replicas
	pods     []*corev1.Pod                   // neither terminating nor finished
	report   func(node string) *usage.Report // returns nil if the node has no fresh report
	series   func(query string) reading
}

// cause is the reason and the message of a condition or an Event.
type cause struct{ reason, message string }

// decision is what one autoscaler asks for.
type decision struct {
	replicas int32
	why      string // why replicas differs from the current count
	warning  cause  // zero if all is well
	status   autoscalingv2.HorizontalPodAutoscalerStatus
	history  history
}

func newDecision(a *hpa, replicas int32) decision {
	d := decision{replicas: replicas, status: a.Status}
	d.status.ObservedGeneration = new(a.Generation)
	d.status.CurrentReplicas = replicas
	d.status.DesiredReplicas = replicas
	d.status.Conditions = slices.Clone(a.Status.Conditions)
	return d
}

// withoutTarget returns the decision of an autoscaler whose workload does not exist.
func withoutTarget(a *hpa, now time.Time) decision {
	d := newDecision(a, 0)
	ref := a.Spec.ScaleTargetRef
	d.warning = cause{"FailedGetScale", fmt.Sprintf("%s %s does not exist", ref.Kind, ref.Name)}
	d.status.CurrentMetrics = nil
	d.set(autoscalingv2.AbleToScale, corev1.ConditionFalse, d.warning, now)
	return d
}

// decide returns how many replicas a workload should have. h is zero the first time that a leader calls it.
func decide(a *hpa, in input, h history) decision {
	d := newDecision(a, in.replicas)
	d.history = h.current(a, in)
	warming := in.now.Sub(d.history.since) < warmUp
	lowest, highest := object.ScaleBounds(a)
	best, failure := d.evaluate(a, in)
	if !warming {
		d.warning = failure
	}
	switch {
	case failure.reason == "" || best.replicas > in.replicas:
		d.follow(a, best, in) // a metric that cannot be read might ask for more, so the others may only scale up
	case warming && a.Status.ObservedGeneration != nil:
		// Keep the last leader's conditions and values until the reports have arrived.
		d.status.CurrentMetrics = a.Status.CurrentMetrics
	default:
		exists := cause{"SucceededGetScale", "the workload exists"}
		d.set(autoscalingv2.AbleToScale, corev1.ConditionTrue, exists, in.now)
		d.set(autoscalingv2.ScalingActive, corev1.ConditionFalse, failure, in.now)
	}
	switch {
	case d.replicas > highest:
		d.replicas, d.why = highest, "the workload had more than maxReplicas"
	case d.replicas < lowest:
		d.replicas, d.why = lowest, "the workload had fewer than minReplicas"
	}
	d.status.DesiredReplicas = d.replicas
	return d
}

// evaluate reads all metrics into the status. It returns the highest proposal, and why the first metric failed if any
// did. The proposal has -1 replicas if all failed.
func (d *decision) evaluate(a *hpa, in input) (best proposal, failure cause) {
	best.replicas = -1
	d.status.CurrentMetrics = make([]autoscalingv2.MetricStatus, len(a.Spec.Metrics))
	for i := range a.Spec.Metrics {
		m := metric{MetricSpec: &a.Spec.Metrics[i], autoscaler: a, input: in, lastScaled: d.history.lastScaled()}
		p, err := m.propose()
		if err != nil {
			if failure.reason == "" {
				failure = cause{"FailedGet" + string(m.Type) + "Metric", fmt.Sprintf("%s: %v", m.title(), err)}
			}
			continue
		}
		d.status.CurrentMetrics[i] = m.status(p.current)
		if p.replicas > best.replicas {
			best = p
			best.title = m.title()
		}
	}
	return best, failure
}

// follow moves toward a proposal as far as the stabilization windows, the policies and the bounds allow.
func (d *decision) follow(a *hpa, p proposal, in input) {
	d.set(autoscalingv2.ScalingActive, corev1.ConditionTrue,
		cause{"ValidMetricFound", "the replica count follows " + p.title}, in.now)

	d.history = d.history.recommended(p.replicas, in.now)
	stable := d.history.stabilize(a, in, p.replicas)
	able := cause{"ReadyForNewScale", "no stabilization window delays scaling"}
	switch {
	case stable > p.replicas:
		able = cause{"ScaleDownStabilized", "scaling down waits, because more replicas were needed recently"}
	case stable < p.replicas:
		able = cause{"ScaleUpStabilized", "scaling up waits, because fewer replicas were needed recently"}
	}
	d.set(autoscalingv2.AbleToScale, corev1.ConditionTrue, able, in.now)

	var limit cause
	d.replicas, limit = d.history.limit(a, in, stable)
	if d.replicas == stable {
		limit = cause{"DesiredWithinRange", "neither the bounds nor a policy limit the replica count"}
		d.set(autoscalingv2.ScalingLimited, corev1.ConditionFalse, limit, in.now)
	} else {
		d.set(autoscalingv2.ScalingLimited, corev1.ConditionTrue, limit, in.now)
	}
	d.why = "all metrics below target"
	if d.replicas > in.replicas {
		d.why = p.title + " above target"
	}
}

// noteScaled records that the workload is scaled, by this autoscaler or another one.
func (d *decision) noteScaled(from, to int32, now time.Time) {
	d.history = d.history.scaled(to-from, now)
	d.status.LastScaleTime = new(metav1.NewTime(now.Truncate(time.Second)))
	done := cause{"SucceededRescale", fmt.Sprintf("the workload was scaled to %d", to)}
	d.set(autoscalingv2.AbleToScale, corev1.ConditionTrue, done, now)
}

// rescaled returns the Event about scaling to d.replicas, in the form that tools know from Kubernetes.
func (d *decision) rescaled() cause {
	return cause{"SuccessfulRescale", fmt.Sprintf("New size: %d; reason: %s", d.replicas, d.why)}
}

// set sets a condition. Its transition time changes only with its status.
func (d *decision) set(
	kind autoscalingv2.HorizontalPodAutoscalerConditionType, status corev1.ConditionStatus, why cause, now time.Time,
) {
	condition := autoscalingv2.HorizontalPodAutoscalerCondition{
		Type:               kind,
		Status:             status,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		Reason:             why.reason,
		Message:            why.message,
	}
	for i, old := range d.status.Conditions {
		if old.Type != kind {
			continue
		}
		if old.Status == status {
			condition.LastTransitionTime = old.LastTransitionTime
		}
		d.status.Conditions[i] = condition
		return
	}
	d.status.Conditions = append(d.status.Conditions, condition)
}
