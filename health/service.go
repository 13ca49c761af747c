package health

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// endpointGrace is how long a Service may lack endpoints although its workloads are healthy.
const endpointGrace = 10 * time.Second

const (
	reasonNoReadyPods      = "NoReadyPods"
	reasonSelectsNothing   = "SelectsNothing"
	reasonNoEndpoints      = "NoEndpoints"
	ReasonNotExposed       = "NotExposed"
	partWorkloadsAndLabels = "workloads" // with a namespace: watches which workloads exist, and their labels
)

// judgeService checks a Service. Without a ready Pod, it has the state of the workloads that it selects.
func judgeService(in *inputs, svc *corev1.Service) verdict {
	selectsPods := len(svc.Spec.Selector) > 0 && svc.Spec.Type != corev1.ServiceTypeExternalName &&
		!retention.IsRetained(svc)
	var pods []*corev1.Pod
	if selectsPods {
		pods = backendsOf(in, svc)
	}
	hasStaleEndpoints := in.onDemand != nil && len(pods) == 0
	switch ports := judgePorts(in, svc, pods); {
	case ports.State.IsFailing():
		return ports
	case selectsPods && (hasStaleEndpoints || !hasReadyEndpoint(in.view, svc)):
		return serviceWithoutPods(in, svc)
	case in.past.state() == Down && areAllDown(in, in.past.check.DependsOn):
		return verdict{Check: asFlapping(in.past.check)}
	case ports.State == Progressing:
		return ports
	}
	if v := judgeResponses(in, svc, pods); v.State.IsFailing() {
		return v
	}
	return judgeLoadBalancer(in, svc)
}

// areAllDown reports whether some workloads all count as Down. One that is flapping does, even with a ready Pod.
func areAllDown(in *inputs, workloads []Ref) bool {
	isUp := func(workload Ref) bool {
		s := in.checkOf(workload).State
		return s != Down && s != Suspended
	}
	isDown := func(workload Ref) bool { return in.checkOf(workload).State == Down }
	return !slices.ContainsFunc(workloads, isUp) && slices.ContainsFunc(workloads, isDown)
}

func hasReadyEndpoint(view state.Reader, svc *corev1.Service) bool {
	for slice := range state.ListBy(view, tables.SlicesByService, state.KeyOf(svc).String()) {
		if len(slice.Ports) == 0 && len(svc.Spec.Ports) > 0 {
			continue // its Pods lack the named ports
		}
		for i := range slice.Endpoints {
			// With publishNotReadyAddresses, every endpoint is Ready.
			c := slice.Endpoints[i].Conditions
			if ptr.Deref(cmp.Or(c.Serving, c.Ready), true) && !ptr.Deref(c.Terminating, false) {
				return true
			}
		}
	}
	return false
}

func serviceWithoutPods(in *inputs, svc *corev1.Service) verdict {
	subject, name := RefOf(svc), wording.Name(svc)
	command := in.command("describe", subject)
	workloads := selectedWorkloads(in, svc)
	if len(workloads) == 0 {
		return newAdvisory(subject, reasonSelectsNothing, name.String()+" selects no workload", command)
	}
	// A task has no Pods most of the time.
	workloads = slices.DeleteFunc(workloads, func(r Ref) bool { return isTask(in, r) })
	if len(workloads) == 0 {
		return verdict{}
	}
	slices.SortStableFunc(workloads, func(a, b Ref) int { return in.checkOf(b).State.Compare(in.checkOf(a).State) })
	worst := in.checkOf(workloads[0])
	text := name.Sprintf("%s has no ready %s", name, wording.Pod)
	v := newVerdict(subject, worst.State, reasonNoReadyPods, text, command)
	v.DependsOn = workloads
	switch {
	case worst.State.IsFailing():
		v.State, v.Since = Down, worst.Since
	case worst.State == Healthy && hasCompleted(in, workloads[0]): // after a reboot, its Pods have no address
		return verdict{}
	case worst.State == Healthy, worst.Reason == reasonPaused:
		return serviceWithoutEndpoints(in, subject)
	}
	return v
}

// isTask reports whether a workload runs to completion. In a rebuild, a Job's Pod has no owner at first.
func isTask(in *inputs, workload Ref) bool {
	if pod, isBare := objectOf(in.view, workload).(*corev1.Pod); isBare {
		return object.IsJobPod(pod)
	}
	return workload.Kind == kindJob || workload.Kind == "CronJob"
}

func hasCompleted(in *inputs, workload Ref) bool {
	return slices.ContainsFunc(readyPodsOf(in, workload, nil), dockeropts.IsCompleted)
}

// serviceWithoutEndpoints checks a Service that has no endpoints, although its workloads have all their Pods.
func serviceWithoutEndpoints(in *inputs, subject Ref) verdict {
	name := in.name(subject)
	v := newVerdict(subject, Progressing, reasonNoEndpoints, name.String()+" has no endpoints yet", "")
	text := name.Sprintf("%s has no endpoints: no running %s has both its labels and its target ports",
		name, wording.Pod)
	v = failAfter(in, endpointGrace, v, text)
	if v.State.IsFailing() {
		v.Advisory, v.Steps[0].Command = true, in.command("describe", subject)
	}
	return v
}
