package health

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	reasonFailsRequests = "FailsRequests"
	// minFailingFor is how long requests must keep failing. A restart of their database is usually over sooner.
	minFailingFor = 30 * time.Second
)

// lastingFailures returns the Pods whose requests a node has seen fail for minFailingFor. node may be nil.
func lastingFailures(node *corev1.Node) []responses.Endpoint {
	if node == nil || !object.NodeReady(node) {
		return nil
	}
	report := responses.Of(node)
	all := slices.Concat(report.Endpoints, report.Behind, report.Outages)
	return slices.DeleteFunc(all, func(e responses.Endpoint) bool {
		return e.Failure == nil || !e.Failure.Repeated || e.Failure.Duration() < minFailingFor
	})
}

// failuresByService holds the lastingFailures of all nodes, by responses.ServiceID.
type failuresByService map[string][]responses.Endpoint

func readFailures(view state.Reader) failuresByService {
	all := failuresByService{}
	for node := range state.ListBy(view, tables.NodesWithResponses, "") {
		for _, e := range lastingFailures(node) {
			all[e.Service] = append(all[e.Service], e)
		}
	}
	return all
}

// addFailingServices adds the Services whose requests a Node reports as failing, before or after a change.
func (s *changeSet) addFailingServices(before, after *corev1.Node) {
	failures := slices.Concat(lastingFailures(before), lastingFailures(after))
	if len(failures) == 0 {
		return
	}
	for svc := range state.List[*corev1.Service](s.view, "") {
		id := responses.ServiceID(svc.Namespace, svc.Name)
		if slices.ContainsFunc(failures, func(e responses.Endpoint) bool { return e.Service == id }) {
			s.subjects[RefOf(svc)] = true
		}
	}
}

// judgeResponses checks whether a Pod of a Service keeps failing on requests. Some may still work, so the Service is
// never Down for that. If it has a route, the check of its host says more. A snapshot skips this, because package
// verdict decides what such failures mean for a commit.
func judgeResponses(in *inputs, svc *corev1.Service, pods []*corev1.Pod) verdict {
	subject := RefOf(svc)
	if in.onDemand != nil || len(in.backends[subject]) > 0 {
		return verdict{}
	}
	step, failure := failingPod(in, svc, pods)
	if failure == nil {
		return verdict{}
	}
	v := newVerdict(subject, Degraded, reasonFailsRequests, wording.Name(svc).String()+" fails on requests", "")
	v.Steps, v.Since, v.recheckAt = append(v.Steps, step), failure.Since, forgetAt(failure)
	return v
}

// failingPod returns the step to a Pod of a Service, or behind it, that keeps failing on requests. It names the Pod's
// log, and the commit that has last changed its workload or one behind it. The failure is nil if there is no such Pod.
func failingPod(in *inputs, svc *corev1.Service, pods []*corev1.Pod) (Step, *responses.Failure) {
	all := oncePerRound(in, func() failuresByService { return readFailures(in.view) })
	failures := map[string]*responses.Failure{}
	for _, e := range all[responses.ServiceID(svc.Namespace, svc.Name)] {
		if in.now.Before(forgetAt(e.Failure)) {
			failures[e.Address.String()] = cmp.Or(failures[e.Address.String()], e.Failure)
		}
	}
	if len(failures) == 0 || len(pods) == 0 {
		return Step{}, nil
	}
	for other := range state.List[*corev1.Service](in.view, svc.Namespace) { // only its route knows what is behind it
		for _, e := range all[responses.ServiceID(other.Namespace, other.Name)] {
			if e.Failure.NeverServed && in.now.Before(forgetAt(e.Failure)) {
				failures[e.Address.String()] = cmp.Or(failures[e.Address.String()], e.Failure)
			}
		}
	}
	behind := PodsBehind(in.view, objectOf(in.view, workloadRefOf(in.view, pods[0])), failures)
	for i, pod := range slices.Concat(behind, pods) {
		failure := failures[pod.Status.PodIP]
		if failure == nil {
			continue
		}
		step := Step{Ref: RefOf(pod), Text: wording.Short(pod).String() + " " + failure.String()}
		changed := lastReplaced(in.view, pod)
		if i < len(behind) {
			step.Text = "pages fail since " + wording.Short(pod).String() + " took over"
			changed = objectOf(in.view, workloadRefOf(in.view, pod))
		}
		step.Commit = commitOf(in.view, changed)
		step.setPodLog(pod, Log{})
		return step, failure
	}
	return Step{}, nil
}

// lastReplaced returns the workload with the newest Pod, among that of a Pod and those that it depends on. A proxy
// passes on the errors of the application behind it.
func lastReplaced(view state.Reader, pod *corev1.Pod) object.Object {
	last, createdAt := objectOf(view, workloadRefOf(view, pod)), pod.CreationTimestamp.Time
	for _, d := range object.OrderOf(last).Dependencies() {
		subject := object.Subject{Kind: d.Kind, Namespace: pod.Namespace, Name: d.Name}
		dependency := objectOf(view, Ref(subject))
		if dependency == nil || !subject.IsLongRunning() {
			continue
		}
		for other := range tables.PodsOf(view, dependency) {
			if other.CreationTimestamp.After(createdAt) {
				last, createdAt = dependency, other.CreationTimestamp.Time
			}
		}
	}
	return last
}

// forgetAt returns when a failure stops counting if no other request follows.
func forgetAt(f *responses.Failure) time.Time { return f.Last.Add(f.Precision() + TrafficWindow) }
