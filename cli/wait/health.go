package wait

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

const (
	// waitHealthTimeout limits how long `wait` delays its exit to ask for the cluster's health.
	waitHealthTimeout = time.Minute
	// awaitNodesInterval is the pause between two such requests while the servers wait for the nodes.
	awaitNodesInterval = 200 * time.Millisecond
)

// outageInterval is the pause between two checks of a commit that has converged, and whose workloads are down.
const outageInterval = time.Second

// recoveryLag is how long the servers need to see that a host's errors have begun or ended.
const recoveryLag = 3 * usage.ReportInterval

// awaitVerdict returns errDecided once the commit's outcome is known, and the cluster's health if it has converged.
// While a commit is observed, an outage of what it has changed delays that: it is about to fail, or to recover.
func (w *waiter) awaitVerdict(ctx context.Context, c *client.Client) (health.Report, error) {
	for {
		err := w.awaitOutcome(ctx, c)
		if w.awaitsRollback && errors.Is(err, errTimeout) {
			return health.Report{}, errDecided
		}
		if !errors.Is(err, errDecided) || !w.hasConverged() {
			return health.Report{}, err
		}
		report, err := w.awaitNodes(ctx, c)
		outage, isDown := affectedOutage(w.matches()[0], report)
		mayFail := isDown && w.isObserved() && outage.Root.Kind != "Node" && !hasRecovered(outage)
		if !errors.Is(err, errDecided) || !mayFail {
			return report, err
		}
		w.unconfirmed = output.OneLine(outage.Cause)
		w.showProgress(time.Now())
		if !backoff.Sleep(ctx, outageInterval) {
			return report, context.Cause(ctx)
		}
	}
}

func (w *waiter) hasConverged() bool {
	found := w.matches()
	return len(found) == 1 && found[0].Status.Phase == object.RevisionConverged
}

func (w *waiter) isObserved() bool { return w.hasConverged() && w.matches()[0].IsObserved() }

// hasRecovered reports whether an outage is over, and is only still reported because it may come back.
func hasRecovered(outage health.Finding) bool { return outage.Advisory }

// affectedOutage returns a finding that is Down, and that includes a workload, a Service or a claim which a revision
// affects. It prefers one that has not recovered.
func affectedOutage(r *object.Revision, report health.Report) (outage health.Finding, found bool) {
	expected := r.Baseline().Expected
	for _, f := range report.Findings {
		isDown := func(e object.Expectation) bool {
			isServing := e.IsLongRunning() || e.Kind == "PersistentVolumeClaim" || e.Kind == "Service" && !e.New
			return isServing && slices.Contains(f.Affected, health.Ref(e.Subject))
		}
		isSettled := found && !hasRecovered(outage)
		if !isSettled && f.State == health.Down && slices.ContainsFunc(expected, isDown) {
			outage, found = f, true
		}
	}
	return outage, found
}

// mayHaveMended reports whether a finding is about errors of a host that began before a revision converged, and that
// have ended. So soon after a change of the host's namespace, the servers cannot know that yet.
func mayHaveMended(r *object.Revision, f health.Finding, now time.Time) bool {
	convergedAt := r.Status.EndedAt
	if f.Reason != health.ReasonServerErrors || convergedAt == nil || f.Since.After(convergedAt.Add(recoveryLag)) {
		return false
	}
	isOfHost := func(e object.Expectation) bool { return e.Namespace == f.Root.Namespace }
	isTooSoon := now.Sub(convergedAt.Time) < recoveryLag && slices.ContainsFunc(r.Baseline().Expected, isOfHost)
	return isTooSoon || !f.RecoveredAt.IsZero()
}

// awaitNodes returns the cluster's health, and errDecided, once the nodes have reported to servers that have just
// started. The report is empty if it cannot be read.
func (w *waiter) awaitNodes(ctx context.Context, c *client.Client) (health.Report, error) {
	isAwaiting := func(f health.Finding) bool { return f.Reason == health.ReasonAwaitingNodes }
	for {
		report := readHealth(ctx, c)
		i := slices.IndexFunc(report.Findings, isAwaiting)
		switch {
		case ctx.Err() != nil && w.unconfirmed != "":
			return report, context.Cause(ctx)
		case i < 0:
			return report, errDecided
		}
		w.unconfirmed = output.OneLine(report.Findings[i].Cause)
		w.showProgress(time.Now())
		backoff.Sleep(ctx, awaitNodesInterval)
	}
}

func readHealth(ctx context.Context, c *client.Client) health.Report {
	ctx, cancel := context.WithTimeout(client.WithOptionalReads(ctx), waitHealthTimeout)
	defer cancel()
	report, err := client.ReadHealth(ctx, c, "")
	if err != nil {
		return health.Report{}
	}
	return report
}
