package autoscaler

import (
	"slices"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
)

// Kubernetes' defaults for spec.behavior.
const (
	defaultDownWindow = 5 * time.Minute
	defaultPeriod     = 15 // seconds
	defaultTolerance  = 0.1
)

// longestWindow is the longest stabilization window or period that validation allows.
const longestWindow = time.Hour

// rules are an autoscaler's settings for one direction, with defaults.
type rules struct {
	sign      int64 // 1 for up, -1 for down
	window    time.Duration
	policies  []autoscalingv2.HPAScalingPolicy
	selected  autoscalingv2.ScalingPolicySelect
	tolerance float64
}

// rulesOf returns the rules for scaling up and for scaling down.
func rulesOf(a *hpa) (up, down rules) {
	type policy = autoscalingv2.HPAScalingPolicy
	all := policy{Type: autoscalingv2.PercentScalingPolicy, Value: 100, PeriodSeconds: defaultPeriod}
	four := policy{Type: autoscalingv2.PodsScalingPolicy, Value: 4, PeriodSeconds: defaultPeriod}
	up = rules{sign: 1, policies: []policy{all, four}}
	down = rules{sign: -1, policies: []policy{all}, window: defaultDownWindow}
	behavior := ptr.Deref(a.Spec.Behavior, autoscalingv2.HorizontalPodAutoscalerBehavior{})
	return up.with(behavior.ScaleUp), down.with(behavior.ScaleDown)
}

// with returns the rules, overridden by the fields that are set in declared.
func (r rules) with(declared *autoscalingv2.HPAScalingRules) rules {
	r.tolerance = defaultTolerance
	if declared == nil {
		return r
	}
	if seconds := declared.StabilizationWindowSeconds; seconds != nil {
		r.window = time.Duration(*seconds) * time.Second
	}
	if len(declared.Policies) > 0 {
		r.policies = declared.Policies
	}
	if declared.Tolerance != nil {
		r.tolerance = declared.Tolerance.AsApproximateFloat64()
	}
	r.selected = ptr.Deref(declared.SelectPolicy, autoscalingv2.MaxChangePolicySelect)
	return r
}

// history holds an autoscaler's recent recommendations and changes. It lives only in the leader's memory. Methods
// return a new history and never modify the old one, because the transaction that uses it may fail.
type history struct {
	since           time.Time // when it began; zero for an empty history
	inherited       time.Time // when an earlier leader last scaled the workload, by an unknown amount
	recommendations []entry   // the last time that each replica count was recommended
	changes         []entry   // replicas added or, if negative, removed; oldest first
}

type entry struct {
	at       time.Time
	replicas int32
}

// current returns the history without entries that are too old to matter. An empty history begins as if the current
// replica count had just been recommended, so a new leader waits for a whole stabilization window before it scales.
func (h history) current(a *hpa, in input) history {
	if h.since.IsZero() {
		h.since = in.now
		if a.Status.LastScaleTime != nil {
			h.inherited = a.Status.LastScaleTime.Time
		}
		return h.recommended(in.replicas, in.now)
	}
	old := func(e entry) bool { return in.now.Sub(e.at) > longestWindow }
	h.recommendations = slices.DeleteFunc(slices.Clone(h.recommendations), old)
	h.changes = slices.DeleteFunc(slices.Clone(h.changes), old)
	return h
}

func (h history) recommended(replicas int32, now time.Time) history {
	same := func(e entry) bool { return e.replicas == replicas }
	h.recommendations = append(slices.DeleteFunc(slices.Clone(h.recommendations), same), entry{now, replicas})
	return h
}

func (h history) scaled(by int32, now time.Time) history {
	h.changes = append(slices.Clip(h.changes), entry{now, by})
	return h
}

// lastScaled returns when the workload was last scaled, or zero if it never was.
func (h history) lastScaled() time.Time {
	if len(h.changes) == 0 {
		return h.inherited
	}
	return h.changes[len(h.changes)-1].at
}

// stabilize moves from the current replica count toward wanted, but only as far as all recommendations within the
// direction's window agree.
func (h history) stabilize(a *hpa, in input, wanted int32) int32 {
	up, down := rulesOf(a)
	floor, ceiling := wanted, wanted
	for _, e := range h.recommendations {
		if in.now.Sub(e.at) < up.window {
			floor = min(floor, e.replicas)
		}
		if in.now.Sub(e.at) < down.window {
			ceiling = max(ceiling, e.replicas)
		}
	}
	if in.now.Sub(h.since) < warmUp {
		ceiling = max(ceiling, in.replicas)
	}
	return min(max(in.replicas, floor), ceiling)
}

// limit returns the replica count closest to wanted that the bounds and the policies allow, and which of them applied.
func (h history) limit(a *hpa, in input, wanted int32) (int32, cause) {
	up, down := rulesOf(a)
	lowest, highest := object.ScaleBounds(a)
	var why cause
	switch {
	case wanted > highest:
		wanted, why = highest, cause{"TooManyReplicas", "the metrics call for more than maxReplicas"}
	case wanted < lowest:
		wanted, why = lowest, cause{"TooFewReplicas", "the metrics call for fewer than minReplicas"}
	}
	if most := int64(in.replicas) + h.allowance(up, in); int64(wanted) > most {
		return int32(most), cause{"ScaleUpLimit", "behavior.scaleUp limits how fast replicas are added"}
	}
	if least := int64(in.replicas) - h.allowance(down, in); int64(wanted) < least {
		return int32(least), cause{"ScaleDownLimit", "behavior.scaleDown limits how fast replicas are removed"}
	}
	return wanted, why
}

// allowance returns how many replicas the policies of one direction allow to add or remove now.
func (h history) allowance(r rules, in input) int64 {
	if r.selected == autoscalingv2.DisabledPolicySelect {
		return 0
	}
	each := make([]int64, len(r.policies))
	for i, policy := range r.policies {
		start := in.now.Add(-time.Duration(policy.PeriodSeconds) * time.Second)
		if h.inherited.After(start) {
			continue // assume that the last leader has used up this period's allowance
		}
		var changed int64
		for _, e := range h.changes {
			if e.at.After(start) {
				changed += int64(e.replicas)
			}
		}
		step := int64(policy.Value)
		if policy.Type == autoscalingv2.PercentScalingPolicy {
			step = ((int64(in.replicas)-changed)*step + 99) / 100 // rounded up, so that a small workload can move
		}
		each[i] = max(step-r.sign*changed, 0)
	}
	if r.selected == autoscalingv2.MinChangePolicySelect {
		return slices.Min(each)
	}
	return slices.Max(each)
}
