// Package healthapi serves the cluster's health: as a report, as a stream of reports, and as metrics. Callers see only
// the subjects that they may list. Package health makes all judgements. Start at Handler.Serve.
package healthapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Handler serves health. Safe for concurrent use.
type Handler struct {
	Replica *replica.Replica
	Monitor *health.Monitor
}

// Serve serves GET /mainstay/v1/health?namespace=&watch=. The response is a health.Report, or a stream of them.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request) error {
	scope, err := newScope(r, h.Replica.Store.View(), r.URL.Query().Get("namespace"))
	if err != nil {
		return err
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return respond.MethodNotAllowed(r.URL.Path + " supports only GET")
	}
	first, err := h.read(r.Context(), reading{})
	if err != nil {
		return err
	}
	if err := checkNamespace(auth.AuthzOf(r), h.Replica.Store.View(), scope.namespace); err != nil {
		return err
	}
	if request.IsTrue(r.URL.Query().Get("watch")) {
		return h.watch(w, r, scope, first)
	}
	report := first.report(scope)
	report.RecoveryPoints = health.RecoveryPoints(h.Replica.Store.View(), scope.namespace, scope.visible)
	return respond.Compressed(w, r, func(w http.ResponseWriter) error {
		respond.JSON(w, http.StatusOK, report)
		return nil
	})
}

// reading is what this server knows about the cluster's health at one moment. Equal readings have equal reports.
type reading struct {
	checks         *health.Checks
	staleSince     time.Time // zero if a quorum has confirmed the state
	unstartedSince time.Time // zero once the cluster has read its repository
}

// read returns the checks with every write that was acknowledged before the call. Without a quorum, it returns the
// checks of the local state, unless the server has not caught up since it started.
func (h *Handler) read(ctx context.Context, previous reading) (reading, error) {
	var next reading
	now := time.Now().Truncate(time.Second).UTC()
	if _, err := h.Replica.Consistent(ctx); ctx.Err() != nil {
		return reading{}, context.Cause(ctx)
	} else if err != nil && !h.Replica.HasCaughtUp() {
		return reading{}, err
	} else if err != nil {
		next.staleSince = cmp.Or(previous.staleSince, now)
	}
	if tables.Cluster(h.Replica.Store.View()) == nil && h.Replica.CheckReady() != nil {
		next.unstartedSince = cmp.Or(previous.unstartedSince, now)
	}
	next.checks = h.Monitor.Current()
	return next, nil
}

// report returns what a caller sees of the reading.
func (r reading) report(s scope) health.Report {
	report := s.report(r.checks)
	if awaiting, ok := r.checks.Explain(health.AwaitingNodes().Subject, nil); ok { // it concerns every scope
		addFinding(&report, awaiting)
	}
	if !r.unstartedSince.IsZero() {
		const text = "the cluster has not started, because it has not read its repository yet"
		addFinding(&report, clusterFinding("startup", "NotStarted", text, r.unstartedSince))
	}
	report.Stale = !r.staleSince.IsZero()
	if report.Stale {
		const text = "the server cannot confirm its state with a quorum of the servers"
		addFinding(&report, clusterFinding("quorum", "Unconfirmed", text, r.staleSince))
	}
	return report
}

// clusterFinding returns a finding that every caller may see: it says only why this server cannot vouch for a report.
func clusterFinding(part, reason, text string, since time.Time) health.Finding {
	subject := health.Ref{Kind: kindCluster, Part: part}
	check := health.Check{
		Subject: subject,
		State:   health.Degraded,
		Reason:  reason,
		Since:   since,
		Steps:   []health.Step{{Ref: subject, Text: text, Command: "mainstay status"}},
	}
	return health.NewChecks("", since, check).Report(nil).Findings[0]
}

// addFinding inserts a finding before the others of its state. If the report has one with the same root, the worse
// one stays.
func addFinding(report *health.Report, f health.Finding) {
	hasSameRoot := func(other health.Finding) bool { return other.Root == f.Root }
	if i := slices.IndexFunc(report.Findings, hasSameRoot); i >= 0 && report.Findings[i].State.IsFailing() {
		return
	}
	report.Findings = slices.DeleteFunc(report.Findings, hasSameRoot)
	i := 0
	for i < len(report.Findings) && report.Findings[i].State.Compare(f.State) > 0 {
		i++
	}
	report.Findings = slices.Insert(report.Findings, i, f)
	summarize(report)
}

// summarize sets the state of a report to that of its first finding.
func summarize(report *health.Report) {
	worst := report.Findings[0]
	report.State, report.Since = worst.State, worst.Since
	report.Cause, report.Command = worst.Cause, worst.Command
}
