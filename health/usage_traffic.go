package health

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

// ReasonServerErrors is the reason of a host that responds with too many 5xx.
const ReasonServerErrors = "ServerErrors"

// TrafficWindow is how far JudgeTraffic looks back to find enough requests.
const TrafficWindow = 5 * time.Minute

const (
	// minRequests and minErrors keep a few stray errors of a quiet host from counting.
	minRequests = 20
	minErrors   = 5
	// minSuccesses is how many requests in a row show the recovery of a host at which only some have failed.
	minSuccesses = 5
	// minBadIntervals keeps a single burst from counting, which may fall into two intervals.
	minBadIntervals = 3
	// recoveryIntervals is how long a failing host must do well before that counts.
	recoveryIntervals = int(time.Minute / usage.ReportInterval)
)

// The shares of requests that fail. A state ends only well below the share at which it began, so that it does not flap.
const (
	errorsDegradedFrom  = 0.10
	errorsDegradedUntil = 0.02
	errorsDownFrom      = 0.90
	errorsDownUntil     = 0.50
)

// Requests counts a host's requests.
type Requests struct{ Total, Errors uint64 }

func (r Requests) errorRate() float64 { return float64(r.Errors) / float64(max(r.Total, 1)) }

// Traffic is what the leader knows about one host of an Ingress or a route.
type Traffic struct {
	Host Ref
	// Intervals holds the requests of each usage.ReportInterval, newest first, for up to TrafficWindow.
	Intervals []Requests
	// Incomplete is set if requests may be missing: the leader is new, or a router's node has stopped reporting.
	Incomplete bool
	Rules      []ingress.Rule // of this host and object
	Cause      ErrorCause
}

// JudgeTraffic judges a host's rate of 5xx responses. previous is its last result, or the zero Check.
func JudgeTraffic(t Traffic, previous Check, now time.Time) Check {
	s, rate := trafficState(t, previous.State)
	switch {
	case s == Healthy:
		return Check{Subject: t.Host, State: Healthy}
	case s == previous.State && (rate < 0 || len(t.Rules) == 0):
		previous.RecoveredAt = t.recoveryTime(previous, now)
		return previous
	}
	const rounding = 5 // so that the text rarely changes
	percent := max(int(math.Round(100*rate/rounding))*rounding, rounding)
	step := Step{
		Ref:     t.Host,
		Text:    fmt.Sprintf("%s responds to about %d%% of its requests with a 5xx error", hostText(t.Host), percent),
		Command: describeCommand(t.Host),
	}
	check := Check{
		Subject:   t.Host,
		State:     s,
		Reason:    ReasonServerErrors,
		Since:     sinceOfUsage(s, previous, now),
		Steps:     append([]Step{step}, t.Cause.steps...),
		DependsOn: servicesOfRules(t.Rules),
	}
	check.RecoveredAt = t.recoveryTime(previous, now)
	if t.Cause.State != "" {
		check.DependsOn = []Ref{t.Cause.subject}
	} else if !check.RecoveredAt.IsZero() { // the Pods that run now may not be those that have failed
		const text = "%s responded to about %d%% of its recent requests with a 5xx error, but the latest ones succeeded"
		step.Text = fmt.Sprintf(text, hostText(t.Host), percent)
		check.Steps = []Step{step}
	}
	return check
}

// recoveryTime returns the RecoveredAt of a failing host. Without requests, nothing shows that it works. Nor do
// other requests, while a Pod still fails on the pages that had the errors.
func (t Traffic) recoveryTime(previous Check, now time.Time) time.Time {
	hasFailingPod := t.Cause.State == "" && len(t.Cause.steps) > 0
	if hasFailingPod || sinceLastError(t.Intervals).Total == 0 {
		return time.Time{}
	}
	return cmp.Or(previous.RecoveredAt, now)
}

func sinceLastError(intervals []Requests) (since trafficSample) {
	for _, r := range intervals {
		if r.Errors > 0 {
			break
		}
		since.intervals++
		since.Total += r.Total
	}
	return since
}

// trafficState returns a host's state, and the share of errors that shows it. rate is -1 if nothing new is known.
func trafficState(t Traffic, previous State) (s State, rate float64) {
	if errorsHaveEnded(t.Intervals, previous) {
		return Healthy, 0
	}
	recent := sampleUntil(t.Intervals, func(s trafficSample) bool { return s.busy >= minBadIntervals })
	evidence := sampleUntil(t.Intervals, func(s trafficSample) bool {
		return s.busy >= minBadIntervals && s.Errors >= minErrors
	})
	s = Healthy
	if evidence.Total >= minRequests && evidence.Errors >= minErrors && evidence.bad >= minBadIntervals &&
		evidence.errorRate() >= errorsDegradedFrom {
		s = stateOfRate(recent.errorRate(), errorsDegradedFrom, errorsDownFrom)
	}
	if !previous.IsFailing() || s.Compare(previous) >= 0 {
		return s, recent.errorRate()
	}
	longer := sampleUntil(t.Intervals, func(s trafficSample) bool { return s.intervals > recoveryIntervals })
	if t.Incomplete && (longer.Total < minRequests || len(t.Intervals) <= recoveryIntervals) {
		return previous, -1
	}
	if remaining := stateOfRate(longer.errorRate(), errorsDegradedUntil, errorsDownUntil); remaining.Compare(s) > 0 {
		s = slices.MinFunc([]State{remaining, previous}, State.Compare)
	}
	return s, longer.errorRate()
}

// errorsHaveEnded reports whether the requests since the last error show that a host works. A quiet host would need
// minutes to outweigh its earlier errors.
func errorsHaveEnded(intervals []Requests, previous State) bool {
	since := sinceLastError(intervals)
	switch previous {
	case Down:
		return since.intervals > recoveryIntervals && since.Total > 0
	case Degraded:
		return since.intervals > recoveryIntervals && since.Total >= minSuccesses
	}
	return since.Total > 0
}

func stateOfRate(rate, degraded, down float64) State {
	switch {
	case rate >= down:
		return Down
	case rate >= degraded:
		return Degraded
	}
	return Healthy
}

// trafficSample is the sum of the newest intervals.
type trafficSample struct {
	Requests
	intervals int
	busy      int // the intervals with requests
	bad       int // the intervals with a high share of errors
}

// sampleUntil sums intervals until the sample has minRequests and isEnough accepts it, or until there are no more.
func sampleUntil(intervals []Requests, isEnough func(trafficSample) bool) (s trafficSample) {
	for _, r := range intervals {
		s.intervals++
		s.Total += r.Total
		s.Errors += r.Errors
		if r.Total > 0 {
			s.busy++
		}
		if r.errorRate() >= errorsDegradedFrom {
			s.bad++
		}
		if s.Total >= minRequests && isEnough(s) {
			break
		}
	}
	return s
}

func servicesOfRules(rules []ingress.Rule) (services []Ref) {
	for i := range rules {
		for _, backend := range rules[i].Backends {
			if backend.Service != "" && backend.Weight > 0 {
				services = append(services, Ref{Kind: kindService, Namespace: backend.Namespace, Name: backend.Service})
			}
		}
	}
	slices.SortFunc(services, Ref.Compare)
	return slices.Compact(services)
}
