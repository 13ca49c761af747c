package revision

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// nodeReports is what all nodes have seen of HTTP responses.
type nodeReports struct {
	busy map[string]bool // by responses.ServiceID
	// failures has an entry for each endpoint that a node reports, by Service and address. It is nil if that one works.
	failures map[string]map[string]*responses.Failure
}

// of returns the failure of an address in any Service, and whether a node has reported on it.
func (r nodeReports) of(address string) (failure *responses.Failure, isReported bool) {
	for _, service := range slices.Sorted(maps.Keys(r.failures)) {
		f, ok := r.failures[service][address]
		failure, isReported = cmp.Or(failure, f), isReported || ok
	}
	return failure, isReported
}

func readNodeReports(r state.Reader) nodeReports {
	all := nodeReports{busy: map[string]bool{}, failures: map[string]map[string]*responses.Failure{}}
	for node := range state.ListBy(r, tables.NodesWithResponses, "") {
		if !object.NodeReady(node) {
			continue
		}
		report := responses.Of(node)
		for _, service := range report.Busy {
			all.busy[service] = true
		}
		for _, e := range report.Endpoints {
			if e.Failure == nil || e.Failure.NeverServed {
				all.add(e)
			}
		}
	}
	return all
}

// add keeps the failure that has lasted longest. It keeps none if a node sees the endpoint work, because the others may
// have only one visitor.
func (r nodeReports) add(e responses.Endpoint) {
	if r.failures[e.Service] == nil {
		r.failures[e.Service] = map[string]*responses.Failure{}
	}
	known, isReported := r.failures[e.Service][e.Address.String()]
	if !isReported || e.Failure == nil || known != nil && e.Failure.Duration() > known.Duration() {
		r.failures[e.Service][e.Address.String()] = e.Failure
	}
}

// Responses implements verdict.Facts.
func (c *collector) Responses() (facts []verdict.Fact) {
	if c.isSimulated || tables.Level(c) < object.SafeguardsLevel {
		return nil
	}
	reports := readNodeReports(c)
	for _, e := range c.Expected {
		id := responses.ServiceID(e.Namespace, e.Name)
		if e.Kind != "Service" || !reports.busy[id] && reports.failures[id] == nil {
			continue
		}
		s := serviceReport{Expectation: e, isBusy: reports.busy[id], failures: reports.failures[id]}
		for _, ref := range c.health.WorkloadsOf(health.Ref(e.Subject)) {
			workload := objectOf(c, object.Subject(ref))
			facts = slices.Concat(facts, c.failingPods(workload, s), c.untriedPods(workload, s))
		}
	}
	return append(facts, c.stillFailing(reports, facts)...)
}

// stillFailing returns the Pods that have failed an earlier commit, and are not among known. Their Services are no
// longer in the baseline, but a commit that leaves them as they are must not set their rollouts going again.
func (c *collector) stillFailing(reports nodeReports, known []verdict.Fact) (facts []verdict.Fact) {
	for pod := range state.ListBy(c, tables.UnprovenPods, "") {
		creator, workload := tables.Owners(c, pod)
		isKnown := slices.ContainsFunc(known, func(f verdict.Fact) bool { return f.Pod.UID == pod.UID })
		if c.rev.IsObserved() || isKnown || workload == nil || !object.IsUpToDate(workload, creator, pod) {
			continue
		}
		failure, isReported := reports.of(pod.Status.PodIP)
		// A node that restarts forgets what the Pod's predecessors have served.
		isForgotten := !isReported && pod.Annotations[responses.UnprovenAnnotation] == responses.Failing
		switch {
		case isForgotten && c.rev.Status.Phase == object.RevisionFailed && podcontrol.Active(pod):
			facts = append(facts, unrecoveredFact(workload, pod))
		case failure != nil && podcontrol.Healthy(pod):
			facts = append(facts, c.failureFact(workload, pod, failure))
		}
	}
	return facts
}

// unrecoveredFact is for a Pod of a failed commit that no node has seen recover.
func unrecoveredFact(workload object.Object, pod *corev1.Pod) verdict.Fact {
	f := responsesFact(workload, pod, &responses.Failure{})
	f.Responses.HasFailedCommit = true
	f.Text = func() string {
		const format = "%s: %s has failed on requests, and has not been seen to recover; " +
			"if it has, push an empty commit"
		return fmt.Sprintf(format, wording.Name(workload), wording.Short(pod))
	}
	return f
}

// serviceReport is the part of nodeReports about one affected Service.
type serviceReport struct {
	object.Expectation
	isBusy   bool
	failures map[string]*responses.Failure
}

// changedAt returns when the commit that has changed a subject became active.
func (c *collector) changedAt(e object.Expectation) time.Time {
	earlier, ok := state.Get[*object.Revision](c, state.Key{Name: e.Revision})
	if ok && earlier.Status.ActivatedAt != nil {
		return earlier.Status.ActivatedAt.Time
	}
	return c.ActivatedAt
}

// failingPods returns the Pods of a workload whose failures the commit may have caused. An old Pod may fail because a
// migration has run, and then its successor is the cure.
func (c *collector) failingPods(workload object.Object, s serviceReport) (facts []verdict.Fact) {
	since := c.changedAt(s.Expectation)
	isReplaced := !isRolledOut(workload)
	for pod := range upToDatePods(c, workload) {
		failure := s.failures[pod.Status.PodIP]
		if failure == nil || !podcontrol.Healthy(pod) {
			continue
		}
		isOld := isReplaced && pod.CreationTimestamp.Time.Before(since)
		if (isOld || failure.Since.Before(since)) && !responses.IsUnproven(pod) {
			continue
		}
		facts = append(facts, c.failureFact(workload, pod, failure))
	}
	return facts
}

func (c *collector) failureFact(workload object.Object, pod *corev1.Pod, failure *responses.Failure) verdict.Fact {
	f := responsesFact(workload, pod, failure)
	f.Responses.Neighbors = verdict.Neighbors(c.health.AllNeighbors(workload, pod))
	return f
}

// isRolledOut reports whether all Pods of a workload have the template that Git declares.
func isRolledOut(workload object.Object) bool {
	w := object.KindOf(workload).Workload
	if w == nil {
		return true
	}
	rollout := w.Rollout(workload)
	return rollout.Observed && !rollout.Held && (rollout.Updated == nil || *rollout.Updated == rollout.Pods)
}

// untriedPods returns the new Pods of a busy Service, until one of them has been seen to serve requests.
func (c *collector) untriedPods(workload object.Object, s serviceReport) (facts []verdict.Fact) {
	if !s.isBusy || c.rev.IsObserved() {
		return nil
	}
	since := c.changedAt(s.Expectation)
	for pod := range upToDatePods(c, workload) {
		if !podcontrol.Active(pod) || pod.CreationTimestamp.Time.Before(since) {
			continue
		}
		failure, isReported := s.failures[pod.Status.PodIP]
		hasPassed := podstatus.PodReady(pod) && !responses.IsUnproven(pod) && !uptime.JustStarted(pod)
		switch {
		case failure == nil && (isReported || hasPassed):
			return nil
		case failure == nil:
			facts = append(facts, responsesFact(workload, pod, nil))
		}
	}
	return facts
}

func responsesFact(workload object.Object, pod *corev1.Pod, failure *responses.Failure) verdict.Fact {
	f := verdict.Fact{Object: workload, Subject: object.SubjectOf(workload), Basis: verdict.Observed, Pod: pod}
	f.Responses = &verdict.Responses{Failure: failure}
	if podstatus.PodReady(pod) && (failure != nil || !podcontrol.AwaitsSwitch(pod)) {
		f.Responses.WorkingSince = later(health.WorkingSince(pod), podcontrol.SwitchedAt(pod))
	}
	f.Text = func() string {
		return fmt.Sprintf("%s: %s %s", wording.Name(workload), wording.Short(pod), responsesText(failure))
	}
	return f
}

func responsesText(failure *responses.Failure) string {
	if failure == nil {
		return "is getting its first requests"
	}
	return failure.String() + " to requests that were served before"
}
