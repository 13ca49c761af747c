package health

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// maxSample limits how many Pods of a Service, and how many routers, one check looks at.
	maxSample = 20
	// listenGrace is how long a program that has started may take to open another port. It includes the time until its
	// node notices.
	listenGrace = 20 * time.Second

	reasonPortClosed = "PortClosed"
	partSockets      = "sockets" // of the Pods of one owner; checks watch it
)

// backendsOf returns some of the ready Pods of a Service.
func backendsOf(in *inputs, svc *corev1.Service) (pods []*corev1.Pod) {
	if in.onDemand != nil { // Just after a commit, the EndpointSlices are still those of the old Service.
		for _, workload := range selectedWorkloads(in, svc) {
			pods = append(pods, readyPodsOf(in, workload, svc.Spec.Selector)...)
		}
		return pods
	}
	for slice := range state.ListBy(in.view, tables.SlicesByService, state.KeyOf(svc).String()) {
		for i := range slice.Endpoints {
			target := slice.Endpoints[i].TargetRef
			if target == nil || !ptr.Deref(slice.Endpoints[i].Conditions.Ready, true) {
				continue
			}
			pod, ok := state.Get[*corev1.Pod](in.view, state.Key{Namespace: svc.Namespace, Name: target.Name})
			if !ok {
				continue
			}
			in.watch(socketsOf(pod))
			if isServing(pod) {
				pods = append(pods, pod)
			}
			if len(pods) == maxSample {
				return pods
			}
		}
	}
	return pods
}

// readyPodsOf returns some of the ready Pods of a workload that have the given labels.
func readyPodsOf(in *inputs, workload Ref, want labels.Set) (pods []*corev1.Pod) {
	selector := labels.SelectorFromValidatedSet(want)
	for pod := range podsOf(in.view, objectOf(in.view, workload)) {
		if isServing(pod) && selector.Matches(labels.Set(pod.Labels)) {
			pods = append(pods, pod)
		}
		if len(pods) == maxSample {
			break
		}
	}
	return pods
}

// podsOf is like tables.PodsOf, but a bare Pod yields itself, without a creator. workload may be nil.
func podsOf(view state.Reader, workload object.Object) iter.Seq2[*corev1.Pod, object.Object] {
	return func(yield func(*corev1.Pod, object.Object) bool) {
		if pod, isBare := workload.(*corev1.Pod); isBare {
			yield(pod, nil)
		} else if workload != nil {
			tables.PodsOf(view, workload)(yield)
		}
	}
}

func isServing(pod *corev1.Pod) bool {
	return podstatus.PodReady(pod) && pod.DeletionTimestamp == nil && !object.IsJobPod(pod)
}

func socketsOf(pod *corev1.Pod) Ref {
	return Ref{Name: string(cmp.Or(ownerUID(pod), pod.UID)), Part: partSockets}
}

// tcpPortsOf returns the TCP ports of a Service. One without ports, like that of a Compose service, has those that its
// Pods publish on their nodes.
func tcpPortsOf(svc *corev1.Service, pods []*corev1.Pod) []corev1.ServicePort {
	ports := slices.Clone(svc.Spec.Ports)
	if len(ports) == 0 && len(pods) > 0 {
		for c := range podspec.Containers(&pods[0].Spec) {
			for _, p := range c.Ports {
				target := intstr.FromInt32(p.ContainerPort)
				ports = append(ports, corev1.ServicePort{Protocol: p.Protocol, Port: p.HostPort, TargetPort: target})
			}
		}
	}
	return slices.DeleteFunc(ports, func(p corev1.ServicePort) bool {
		return p.Port == 0 || cmp.Or(p.Protocol, corev1.ProtocolTCP) != corev1.ProtocolTCP
	})
}

// judgePorts checks that the Pods of a Service accept connections. Many charts declare ports that nothing serves. So a
// port counts only if a route needs it, or if it worked before the commit that is rolling out.
func judgePorts(in *inputs, svc *corev1.Service, pods []*corev1.Pod) (worst verdict) {
	if len(pods) == 0 {
		return verdict{}
	}
	served := servedPorts(svc, pods)
	var failing []int32
	for _, port := range tcpPortsOf(svc, pods) {
		var v verdict
		switch {
		case slices.Contains(served, port.Port):
			v = judgeRouterAccess(in, svc, &port, pods)
		case wasServed(in, svc, port.Port, pods) || isRouted(in, svc, port.Port):
			v = judgePort(in, svc, &port, pods)
		}
		if v.Reason != "" {
			failing = append(failing, port.Port)
		}
		recheckAt := times.Sooner(worst.recheckAt, v.recheckAt)
		if v.State.Compare(worst.State) > 0 {
			worst = v
		}
		worst.recheckAt = recheckAt
	}
	worst.Ports = failing
	return worst
}

// wasServed reports whether the commit that is rolling out has closed a port, or has left the Service without any.
func wasServed(in *inputs, svc *corev1.Service, port int32, pods []*corev1.Pod) bool {
	before := in.expected(RefOf(svc)).Ports
	isAccepted := func(p corev1.ServicePort) bool {
		accepting, _ := splitByPort(pods, &p)
		return len(accepting) > 0
	}
	return slices.Contains(before, port) || len(before) > 0 && !slices.ContainsFunc(tcpPortsOf(svc, pods), isAccepted)
}

func isRouted(in *inputs, svc *corev1.Service, port int32) bool {
	in.loadRoutes()
	return sendsTo(in.backends[RefOf(svc)], svc, port)
}

// sendsTo reports whether one of the backends is a port of a Service.
func sendsTo(backends []backend, svc *corev1.Service, port int32) bool {
	i := slices.IndexFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == port })
	return i >= 0 && slices.ContainsFunc(backends, func(b backend) bool {
		hasName := b.port == 0 && b.portName == svc.Spec.Ports[i].Name
		return b.service == RefOf(svc) && (b.port == port || hasName)
	})
}

// servedPorts returns the ports of a Service that some Pod has, and that no Pod refuses.
func servedPorts(svc *corev1.Service, pods []*corev1.Pod) (served []int32) {
	for _, port := range tcpPortsOf(svc, pods) {
		accepting, refusing := splitByPort(pods, &port)
		if len(accepting) > 0 && len(refusing) == 0 {
			served = append(served, port.Port)
		}
	}
	return served
}

// splitByPort omits the Pods that lack a named port. A Pod whose sockets are unknown counts as accepting.
func splitByPort(pods []*corev1.Pod, port *corev1.ServicePort) (accepting, refusing []*corev1.Pod) {
	for _, pod := range pods {
		target, exists := podspec.TargetPort(pod, port)
		sockets, _, known := listening.Of(pod)
		accepts := func(s netip.AddrPort) bool { return int32(s.Port()) == target && listening.IsReachable(s) }
		switch {
		case !exists:
		case dockeropts.IsCompleted(pod):
			refusing = append(refusing, pod)
		case !known || slices.ContainsFunc(sockets, accepts):
			accepting = append(accepting, pod)
		default:
			refusing = append(refusing, pod)
		}
	}
	return accepting, refusing
}

// judgePort checks one port of a Service.
func judgePort(in *inputs, svc *corev1.Service, port *corev1.ServicePort, pods []*corev1.Pod) verdict {
	accepting, refusing := splitByPort(pods, port)
	if len(accepting) > 0 && len(refusing) == 0 {
		return verdict{}
	}
	subject := RefOf(svc)
	destination, missing := "port "+port.TargetPort.String(), "none of its Pods has a port of that name"
	if port.TargetPort.StrVal == podspec.ExposedPortName {
		destination = "the lowest port that its image exposes"
		missing = "there is none: add the label traefik.http.services.NAME.loadbalancer.server.port"
	}
	text := fmt.Sprintf("%s sends to %s", wording.Name(svc), destination)
	v := newVerdict(subject, Down, reasonPortClosed, text, in.command("describe", subject))
	if len(refusing) == 0 {
		v.Steps[0].Text += ", but " + missing
		return v
	}
	pod := slices.MinFunc(refusing, func(a, b *corev1.Pod) int {
		return cmp.Or(listenDeadline(in, a).Compare(listenDeadline(in, b)), cmp.Compare(a.Name, b.Name))
	})
	target, _ := podspec.TargetPort(pod, port)
	format := "%s refuses connections to port %d: it listens on %s"
	switch deadline := listenDeadline(in, pod); {
	case in.now.Before(deadline):
		format = "%s has not opened port %d yet: it listens on %s"
		v.State, v.recheckAt = Progressing, deadline
	case len(accepting) > 0:
		v.State = Degraded
	}
	text = fmt.Sprintf(format, wording.Short(pod), target, socketsText(pod))
	v.Steps = append(v.Steps, Step{Ref: RefOf(pod), Text: text})
	return v
}

// listenDeadline returns when a ready Pod should have opened its ports. Without a probe, it is Ready while it starts.
func listenDeadline(in *inputs, pod *corev1.Pod) time.Time {
	_, since, _ := listening.Of(pod)
	expected, isAffected := in.expectedOf(pod)
	opened := openedPorts(pod)
	started := lastStart(pod)
	slowest := started.Add(creationGrace)
	switch {
	case dockeropts.IsCompleted(pod):
		return time.Time{}
	case !podspec.LacksProbe(pod):
		return podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Add(listenGrace)
	case len(opened) == 0 || len(opened) < len(expected.Opened):
		return slowest
	case len(expected.Opened) > 0, !isAffected && predatesCommit(in, pod):
		return times.Sooner(slowest, times.Later(started.Add(usualStartLimit(expected)), since.Add(listenGrace)))
	}
	return started.Add(readinessGrace)
}

// openedPorts returns the ports on which a Pod listens, at any address.
func openedPorts(pod *corev1.Pod) (ports []int32) {
	sockets, _, _ := listening.Of(pod)
	for _, socket := range sockets {
		ports = lists.AppendNew(ports, int32(socket.Port()))
	}
	return ports
}

// predatesCommit reports whether a Pod already ran when the active revision was activated.
func predatesCommit(in *inputs, pod *corev1.Pod) bool {
	activatedAt := tables.RevisionIn(in.view, pod.Namespace).Status.ActivatedAt
	return activatedAt != nil && lastStart(pod).Before(activatedAt.Time)
}

// socketsText lists what a Pod listens on, such as "8080, 127.0.0.1:9000".
func socketsText(pod *corev1.Pod) string {
	sockets, _, _ := listening.Of(pod)
	var texts []string
	for _, socket := range sockets {
		text := strconv.Itoa(int(socket.Port()))
		if !listening.IsReachable(socket) {
			text = socket.String()
		}
		texts = append(texts, text)
	}
	const shown = 8
	return cmp.Or(display.FirstNames(texts, shown), "no TCP port")
}
