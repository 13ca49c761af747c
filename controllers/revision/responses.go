package revision

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// nodeReports is what all nodes have seen of HTTP responses.
type nodeReports struct {
	busy map[string]bool // by responses.ServiceID
	// failures has an entry for each endpoint that a node reports, by Service and address. It is nil if that one works.
	failures failuresByAddress
	behind   failuresByAddress // likewise for responses.Report.Behind
	// entrances has the entrance whose pages are the reason for an address to be in failures.
	entrances map[string]object.Object
	untried   []netip.Addr // by all nodes that get requests
}

type failuresByAddress map[string]map[string]*responses.Failure

func (r nodeReports) isUntried(pod *corev1.Pod) bool {
	return slices.ContainsFunc(r.untried, func(address netip.Addr) bool { return address.String() == pod.Status.PodIP })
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
	all := nodeReports{
		busy:      map[string]bool{},
		failures:  failuresByAddress{},
		behind:    failuresByAddress{},
		entrances: map[string]object.Object{},
	}
	for node := range state.ListBy(r, tables.NodesWithResponses, "") {
		if !object.NodeReady(node) {
			continue
		}
		report := responses.Of(node)
		if len(all.busy) == 0 {
			all.untried = report.Untried
		} else if len(report.Busy) > 0 {
			isTried := func(address netip.Addr) bool { return !slices.Contains(report.Untried, address) }
			all.untried = slices.DeleteFunc(all.untried, isTried)
		}
		for _, service := range report.Busy {
			all.busy[service] = true
		}
		for _, e := range report.Endpoints {
			if e.Failure == nil || e.Failure.NeverServed {
				all.failures.add(e.Service, e.Address.String(), e.Failure)
			}
		}
		for _, e := range report.Behind {
			all.behind.add(e.Service, e.Address.String(), e.Failure)
		}
	}
	return all
}

// add keeps the failure that has lasted longest. It keeps none if a node sees the endpoint work, because the others may
// have only one visitor.
func (all failuresByAddress) add(service, address string, failure *responses.Failure) {
	if all[service] == nil {
		all[service] = map[string]*responses.Failure{}
	}
	known, isReported := all[service][address]
	if !isReported || failure == nil || known != nil && failure.Duration() > known.Duration() {
		all[service][address] = failure
	}
}

// Responses implements verdict.Facts.
func (c *collector) Responses() (facts []verdict.Fact) {
	if c.isSimulated || tables.Level(c) < object.SafeguardsLevel {
		return nil
	}
	reports := readNodeReports(c)
	c.addPodsBehindEntrances(reports)
	for _, e := range c.Expected {
		id := responses.ServiceID(e.Namespace, e.Name)
		if e.Kind != "Service" || !reports.busy[id] && reports.failures[id] == nil {
			continue
		}
		s := serviceReport{Expectation: e, all: reports, isBusy: reports.busy[id], failures: reports.failures[id]}
		for _, ref := range c.health.WorkloadsOf(health.Ref(e.Subject)) {
			workload := objectOf(c, object.Subject(ref))
			facts = slices.Concat(facts, c.failingPods(workload, s), c.untriedPods(workload, s))
		}
	}
	facts = append(facts, c.stillFailing(reports, facts)...)
	var behind, others []verdict.Fact // a proxy that is new as well only passes the errors on
	for _, f := range facts {
		if reports.entrances[f.Pod.Status.PodIP] != nil {
			behind = append(behind, f)
		} else {
			others = append(others, f)
		}
	}
	return append(behind, others...)
}

// stillFailing returns the Pods that have failed an earlier commit, and are not among known. Their Services are no
// longer in the baseline, but a commit that leaves them as they are must not set their rollouts going again.
func (c *collector) stillFailing(reports nodeReports, known []verdict.Fact) (facts []verdict.Fact) {
	for pod := range state.ListBy(c, tables.UnprovenPods, "") {
		if !c.Covers(pod.Namespace) {
			continue
		}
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
			facts = append(facts, c.failureFact(workload, pod, failure, reports))
		case !isReported && reports.isUntried(pod) && podcontrol.Healthy(pod):
			facts = append(facts, untriedFact(workload, pod, reports))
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
	all      nodeReports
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
// migration has run, and then its successor is the cure. A revert answers for any failure that it should mend.
func (c *collector) failingPods(workload object.Object, s serviceReport) (facts []verdict.Fact) {
	since := c.changedAt(s.Expectation)
	isReplaced := !isRolledOut(workload)
	for pod := range upToDatePods(c, workload) {
		failure := s.failures[pod.Status.PodIP]
		if failure == nil || !podcontrol.Healthy(pod) {
			continue
		}
		isOld := isReplaced && pod.CreationTimestamp.Time.Before(since)
		if (isOld || failure.Since.Before(since)) && !responses.IsUnproven(pod) && !c.reverts(workload, pod) {
			continue
		}
		facts = append(facts, c.failureFact(workload, pod, failure, s.all))
	}
	return facts
}

func (c *collector) failureFact(
	workload object.Object, pod *corev1.Pod, failure *responses.Failure, reports nodeReports,
) verdict.Fact {
	f := responsesFact(workload, pod, failure)
	f.Responses.Neighbors = verdict.Neighbors(c.health.AllNeighbors(workload, pod))
	f.Text = func() string {
		subject := wording.Short(pod).String()
		if entrance := reports.entrances[pod.Status.PodIP]; entrance != nil {
			subject = fmt.Sprintf("since %s took over, %s", subject, wording.Name(entrance))
		}
		const format = "%s: %s %s to requests that were served before%s"
		return fmt.Sprintf(format, wording.Name(workload), subject, failure, c.leftovers(workload, pod))
	}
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

// untriedPods returns the new Pods of a busy Service, until one of them has been seen to serve requests. A Pod that a
// revert puts back into service counts as new.
func (c *collector) untriedPods(workload object.Object, s serviceReport) (facts []verdict.Fact) {
	if !s.isBusy || c.rev.IsObserved() {
		return nil
	}
	since := c.changedAt(s.Expectation)
	for pod := range upToDatePods(c, workload) {
		isUntried := s.all.isUntried(pod)
		isNew := !pod.CreationTimestamp.Time.Before(since) || isUntried && c.reverts(workload, pod)
		hasFailedCommit := responses.IsFailing(pod) && c.rev.Status.Phase == object.RevisionFailed
		if !podcontrol.Active(pod) || !isNew || hasFailedCommit {
			continue
		}
		failure, isReported := s.failures[pod.Status.PodIP]
		hasPassed := podstatus.PodReady(pod) && !responses.IsUnproven(pod) && !uptime.JustStarted(pod) && !isUntried
		switch {
		case failure == nil && (isReported || hasPassed):
			return nil
		case failure == nil:
			facts = append(facts, untriedFact(workload, pod, s.all))
		}
	}
	return facts
}

func responsesFact(workload object.Object, pod *corev1.Pod, failure *responses.Failure) verdict.Fact {
	f := verdict.Fact{Object: workload, Subject: object.SubjectOf(workload), Basis: verdict.Observed, Pod: pod}
	f.Responses = &verdict.Responses{Failure: failure}
	if podstatus.PodReady(pod) && (failure != nil || !podcontrol.AwaitsSwitch(pod)) {
		f.Responses.WorkingSince = times.Later(health.WorkingSince(pod), podcontrol.SwitchedAt(pod))
	}
	return f
}

func untriedFact(workload object.Object, pod *corev1.Pod, reports nodeReports) verdict.Fact {
	f := responsesFact(workload, pod, nil)
	f.Responses.IsUntried = reports.isUntried(pod)
	f.Text = func() string {
		return fmt.Sprintf("%s: %s is getting its first requests", wording.Name(workload), wording.Short(pod))
	}
	return f
}
