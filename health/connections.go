package health

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/cluster/netpolicy"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	partConnections   = "connections"
	reasonUnknownHost = "UnknownHost"
)

// connectionsOf returns the subject for the connections from a workload to the Services that it uses.
func connectionsOf(workload Ref) Ref {
	workload.Part = partConnections
	return workload
}

// judgeConnections checks that a workload still reaches the Services that it could reach before the commit that is
// rolling out. Any address in its settings may be unused, so a problem is advisory unless the user has declared that
// the workload needs that Service.
func judgeConnections(in *inputs, subject Ref) (worst verdict) {
	reached := in.expected(subject).Uses
	if len(reached) == 0 {
		return verdict{}
	}
	pods := readyPodsOf(in, subject, nil)
	if len(pods) == 0 {
		return verdict{}
	}
	consider := func(v verdict) {
		order := cmp.Or(lists.CompareBools(!v.Advisory, !worst.Advisory), v.State.Compare(worst.State))
		if v.Reason != "" && (worst.Reason == "" || order > 0) {
			worst = v
		}
	}
	for svc, v := range connectionsFromPod(in, pods[0]) {
		if v.Reason != "" && slices.Contains(reached, state.KeyOf(svc).String()) {
			text := fmt.Sprintf("%s cannot reach %s", in.name(subject), wording.Name(svc))
			v.Steps = slices.Insert(v.Steps, 0, Step{Ref: subject, Text: text})
			v.Advisory = !declaresUse(pods[0], RefOf(svc)) && !startsAfter(in, subject, svc)
			consider(v)
		}
	}
	used := portsUsedBy(in.view, pods[0])
	for _, key := range reached {
		if service := serviceByKey(key); used[service] == nil {
			consider(judgeHostName(in, subject, pods[0], service))
		}
	}
	return worst
}

// judgeHostName checks whether a workload calls a Service that it could reach before by a wrong name.
func judgeHostName(in *inputs, subject Ref, pod *corev1.Pod, service Ref) (v verdict) {
	name, command := in.name(subject), in.command("describe", subject)
	switch {
	case namesMissingService(in.view, pod, service):
		text := fmt.Sprintf("%s cannot reach %s: no Service has that name any more", name, in.name(service))
		v = newVerdict(subject, Degraded, reasonUnknownHost, text, command)
		v.Advisory = !declaresUse(pod, service)
	case misspells(in.view, pod, service): // The host may be an encrypted value, so the text omits it.
		const format = "%s no longer names %s, but a similar host that the cluster does not have"
		v = newAdvisory(subject, reasonUnknownHost, fmt.Sprintf(format, name, in.name(service)), command)
	}
	return v
}

// serviceByKey returns the Service for an entry of Expectation.Uses.
func serviceByKey(key string) Ref {
	namespace, name, _ := strings.Cut(key, "/")
	return Ref{Kind: kindService, Namespace: namespace, Name: name}
}

// connectionsFrom yields each Service that a ready Pod of a workload names, with the verdict on the connection.
func connectionsFrom(in *inputs, workload Ref) iter.Seq2[*corev1.Service, verdict] {
	return func(yield func(*corev1.Service, verdict) bool) {
		if pods := readyPodsOf(in, workload, nil); len(pods) > 0 {
			connectionsFromPod(in, pods[0])(yield)
		}
	}
}

func connectionsFromPod(in *inputs, client *corev1.Pod) iter.Seq2[*corev1.Service, verdict] {
	return func(yield func(*corev1.Service, verdict) bool) {
		ports := portsUsedBy(in.view, client)
		for _, ref := range slices.SortedFunc(maps.Keys(ports), Ref.Compare) {
			in.watch(endpointsOf(ref))
			svc := objectOf(in.view, ref).(*corev1.Service)
			pods := backendsOf(in, svc)
			if len(pods) == 0 {
				continue // the Service's own check covers that
			}
			var verdicts []verdict
			for _, port := range ports[ref] {
				verdicts = append(verdicts, judgeConnection(in, client, svc, port, pods))
			}
			best := slices.MinFunc(verdicts, func(a, b verdict) int { return a.State.Compare(b.State) })
			if !yield(svc, best) {
				return
			}
		}
	}
}

// endpointsOf returns what a check watches to learn that a Service or its EndpointSlices have changed.
func endpointsOf(service Ref) Ref {
	service.Part = "endpoints"
	return service
}

// judgeConnection checks the way from a Pod to a port of a Service. number is 0 if the Pod does not name a port.
func judgeConnection(in *inputs, client *corev1.Pod, svc *corev1.Service, number int32, pods []*corev1.Pod) verdict {
	ports := slices.DeleteFunc(slices.Clone(svc.Spec.Ports), func(p corev1.ServicePort) bool {
		return number != 0 && p.Port != number
	})
	isTCP := len(ports) == 0 || cmp.Or(ports[0].Protocol, corev1.ProtocolTCP) == corev1.ProtocolTCP
	var port corev1.ServicePort // the zero value stands for any
	switch {
	case !isTCP:
	case svc.Spec.ClusterIP == corev1.ClusterIPNone:
		port.TargetPort = intstr.FromInt32(number)
	case len(ports) == 1:
		port = ports[0]
	case len(ports) == 0 && number != 0:
		text := "it connects to a port that the Service does not have"
		return newVerdict(RefOf(svc), Degraded, reasonPortClosed, text, describeCommand(RefOf(svc)))
	}
	c := netpolicy.Connection{From: client, To: pods[0]}
	c.Port, _ = podspec.TargetPort(c.To, &port)
	if steps := blockingPolicy(in, c); steps != nil {
		return verdict{Check: Check{State: Degraded, Reason: reasonBlocked, Steps: steps}}
	}
	if c.Port == 0 {
		return verdict{}
	}
	v := judgePort(in, svc, &port, pods)
	if v.Reason != "" {
		v.State = slices.MinFunc([]State{v.State, Degraded}, State.Compare)
		v.Steps = v.Steps[len(v.Steps)-1:]
	}
	return v
}

// blockedConnection returns the steps to a NetworkPolicy that may explain why a Pod fails, if there is one.
func blockedConnection(in *inputs, pod *corev1.Pod) []Step {
	for svc, v := range connectionsFromPod(in, pod) {
		if v.Reason == reasonBlocked {
			return append([]Step{{Ref: RefOf(pod), Text: "it cannot reach " + wording.Name(svc).String()}}, v.Steps...)
		}
	}
	return nil
}
