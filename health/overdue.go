package health

import (
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// These checks are for work whose due time the store holds. A Watchdog judges the rest.

const (
	// refreshGrace leaves room for several attempts, and for the first measurements of new Pods.
	refreshGrace = 10 * time.Minute
	// maxRenewalGrace leaves room for hundreds of certificates that are due together.
	maxRenewalGrace = 6 * time.Hour
)

// failIfOverdue returns failing once work has been due for the grace, and a Healthy verdict before. The grace begins
// when this server first sees that the work is due, so a restart or a rebuild does not use it up.
func failIfOverdue(in *inputs, due time.Time, grace time.Duration, failing verdict) verdict {
	if in.now.Before(due) {
		return verdict{recheckAt: due}
	}
	in.watch(Ref{Kind: kindCluster})
	if cluster := tables.Cluster(in.view); cluster == nil || object.IsRecovering(cluster) {
		return verdict{}
	}
	since := in.past.dueSince
	if since.IsZero() || since.Before(due) {
		since = in.now
	}
	if deadline := since.Add(grace); in.now.Before(deadline) {
		return verdict{recheckAt: deadline, dueSince: since}
	}
	failing.dueSince = since
	return failing
}

// judgeRefresh checks the age of an ExternalSecret that reports no error.
func judgeRefresh(in *inputs, e *esapi.ExternalSecret) verdict {
	ready, spec := e.Ready(), &e.Spec
	isFetched := ready.Reason == esapi.ReasonSecretSynced || ready.Reason == esapi.ReasonSecretDeleted
	isPeriodic := spec.RefreshPolicy == esapi.RefreshPeriodic && spec.RefreshInterval.Duration > 0
	var due time.Time
	switch {
	case ready.ObservedGeneration != e.Generation: // it is new, or has been edited
	case isFetched && isPeriodic && !spec.Target.Immutable && e.Status.RefreshTime != nil:
		due = e.Status.RefreshTime.Add(spec.RefreshInterval.Duration)
	default:
		return verdict{}
	}
	text := "the refresh of " + RefOf(e).String() + " is overdue"
	return failIfOverdue(in, due, refreshGrace, newAdvisory(RefOf(e), reasonOverdue, text, describeCommand(RefOf(e))))
}

// judgeRenewal checks the age of a Certificate that reports no error.
func judgeRenewal(in *inputs, c *certapi.ManagedCertificate) verdict {
	renewAt, expires := c.Status.RenewalTime, c.Status.NotAfter
	if renewAt == nil || expires == nil { // the repository provides the Secret
		return verdict{}
	}
	subject, command := RefOf(c), describeCommand(RefOf(c))
	if !in.now.Before(expires.Time) {
		late := newVerdict(subject, Degraded, reasonOverdue, subject.String()+" has expired without a renewal", command)
		return failIfOverdue(in, renewAt.Time, refreshGrace, late)
	}
	late := newAdvisory(subject, reasonOverdue, "the renewal of "+subject.String()+" is overdue", command)
	v := failIfOverdue(in, renewAt.Time, min(expires.Sub(renewAt.Time)/2, maxRenewalGrace), late)
	v.recheckAt = times.Sooner(v.recheckAt, expires.Time)
	return v
}

// judgeAutoscaler checks how long an autoscaler has lacked metrics. Those that are too old count as missing.
func judgeAutoscaler(in *inputs, a *autoscalingv2.HorizontalPodAutoscaler) verdict {
	for _, c := range a.Status.Conditions {
		if c.Type != autoscalingv2.ScalingActive || c.Status != corev1.ConditionFalse || c.Reason == "ScalingDisabled" {
			continue
		}
		subject, target := RefOf(a), a.Spec.ScaleTargetRef
		text := withDetail(subject.String()+" has no metrics", c.Message)
		late := newAdvisory(subject, reasonOverdue, text, describeCommand(subject))
		late.DependsOn = []Ref{{Kind: target.Kind, Namespace: a.Namespace, Name: target.Name}}
		return failIfOverdue(in, c.LastTransitionTime.Time, refreshGrace, late)
	}
	return verdict{}
}
