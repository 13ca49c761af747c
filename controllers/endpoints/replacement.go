package endpoints

import (
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// HoldsConnections reports whether connections to a Service, and to the host ports of its Pods, wait during a
// replacement. The name of an ordinary headless Service resolves to an address that the successor will not have.
func HoldsConnections(svc *corev1.Service) bool {
	return dockeropts.HasServiceNames(svc) || traffic.HasClusterIP(svc)
}

// succession is a Service whose Pods may be being replaced.
type succession struct {
	svc              *corev1.Service
	leaving, staying []*corev1.Pod
}

func successionOf(svc *corev1.Service, pods []*corev1.Pod) succession {
	s := succession{svc: svc}
	for _, pod := range pods {
		if isLeaving(pod) {
			s.leaving = append(s.leaving, pod)
		} else {
			s.staying = append(s.staying, pod)
		}
	}
	return s
}

// isLeaving reports whether a Pod's node is stopping it on purpose. An agent that is unreachable stops nothing.
func isLeaving(pod *corev1.Pod) bool {
	isStopping := pod.DeletionTimestamp != nil && len(object.StopsAfter(pod)) == 0
	return (isStopping || isPaused(pod)) && !podstatus.MayBeServing(pod)
}

// nextReplacement returns what follows a Service's last replacement, and how long that holds unless a Pod changes. As
// for routers, a Pod that terminates or is paused begins one, and a crash does not.
func nextReplacement(
	r state.Reader, s succession, last traffic.Replacement, now time.Time,
) (next traffic.Replacement, validFor time.Duration) {
	if !HoldsConnections(s.svc) {
		return traffic.Replacement{}, 0
	}
	next = last
	next.Ports = slices.DeleteFunc(s.awaitedPorts(last), func(p traffic.AwaitedPort) bool {
		return s.isServedBy(s.staying, p) || p.Node != "" && !keepsHostPort(r, s.svc, p)
	})
	if !next.IsUnderWay() || getsNoSuccessor(r, s.svc, slices.Concat(s.leaving, s.staying)) {
		return traffic.Replacement{}, 0
	}
	if len(s.leaving) == 0 {
		return awaitSuccessor(r, s, next, now)
	}
	if !last.IsUnderWay() || !last.Until.IsZero() {
		next.Began, next.Until = now.UTC(), time.Time{}
	}
	next.Addresses = s.addAddresses(last.Addresses)
	validFor = max(0, next.Began.Add(traffic.MaxStop).Sub(now))
	isOpen := func(p traffic.AwaitedPort) bool { return s.isServedBy(s.leaving, p) }
	next.IsSuspended = validFor == 0 && slices.ContainsFunc(next.Ports, isOpen)
	return next, validFor
}

// awaitSuccessor limits a replacement whose old Pods are gone. A commit may fail before its Pod has an address.
func awaitSuccessor(
	r state.Reader, s succession, next traffic.Replacement, now time.Time,
) (_ traffic.Replacement, validFor time.Duration) {
	if next.Until.IsZero() {
		next.Until = now.UTC().Add(traffic.MaxReplacement)
	}
	failed := tables.FailedRevision(r, s.svc.Namespace)
	hasFailed := len(s.staying) == 0 && failed != nil && failed.Status.EndedAt.After(next.Began)
	if hasFailed || !now.Before(next.Until) {
		return traffic.Replacement{}, 0
	}
	next.IsSuspended = false
	return next, next.Until.Sub(now)
}

// awaitedPorts returns the ports of the last replacement, and those of the Pods that are leaving. The sockets of a Pod
// that has stopped are unknown, so its spec counts only at the beginning.
func (s succession) awaitedPorts(last traffic.Replacement) []traffic.AwaitedPort {
	ports := slices.Clone(last.Ports)
	for _, pod := range s.leaving {
		open, known := listening.ReachablePorts(pod)
		for _, p := range s.portsOf(pod) {
			isUsed := slices.Contains(open, p.Target) || !known && !last.IsUnderWay()
			if isUsed && !slices.Contains(ports, p) {
				ports = append(ports, p)
			}
		}
	}
	return ports
}

// portsOf returns the TCP ports by which clients of the Service may reach a Pod.
func (s succession) portsOf(pod *corev1.Pod) (ports []traffic.AwaitedPort) {
	if dockeropts.HasServiceNames(s.svc) {
		return append(ownPorts(pod), hostPorts(pod)...)
	}
	for _, p := range s.svc.Spec.Ports {
		target, ok := podspec.TargetPort(pod, &p)
		if ok && p.Protocol == corev1.ProtocolTCP {
			ports = append(ports, traffic.AwaitedPort{Number: p.Port, Target: target})
		}
	}
	if pod.Labels[object.ComposeServiceLabel] != "" {
		return ports // the Service with its names has the host ports
	}
	return append(ports, hostPorts(pod)...)
}

// ownPorts returns the ports at a Pod's address: those that it listens on or, if they are unknown, those that it lists.
func ownPorts(pod *corev1.Pod) (ports []traffic.AwaitedPort) {
	if pod.Spec.HostNetwork {
		return nil
	}
	numbers, known := listening.ReachablePorts(pod)
	for c := range podspec.Containers(&pod.Spec) {
		for _, p := range c.Ports {
			if !known && p.Protocol == corev1.ProtocolTCP {
				numbers = append(numbers, p.ContainerPort)
			}
		}
	}
	for _, number := range numbers {
		ports = append(ports, traffic.AwaitedPort{Number: number, Target: number})
	}
	return ports
}

func hostPorts(pod *corev1.Pod) (ports []traffic.AwaitedPort) {
	if !hostport.IsUsedBy(pod) {
		return nil
	}
	for c := range podspec.Containers(&pod.Spec) {
		for _, p := range c.Ports {
			if p.HostPort == 0 || p.Protocol != corev1.ProtocolTCP {
				continue
			}
			ports = append(ports, traffic.AwaitedPort{
				Number: p.HostPort,
				Target: p.ContainerPort,
				Node:   pod.Spec.NodeName,
				HostIP: p.HostIP,
			})
		}
	}
	return ports
}

// isServedBy reports whether one of some Pods accepts the connections to a port. Its target may have changed.
func (s succession) isServedBy(pods []*corev1.Pod, awaited traffic.AwaitedPort) bool {
	needsReadyPod := awaited.Node == "" && !dockeropts.HasServiceNames(s.svc)
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		isUp := podstatus.PodReady(pod) || podstatus.MayBeServing(pod)
		open, known := listening.ReachablePorts(pod)
		if !known || needsReadyPod && !isUp {
			return isUp
		}
		return slices.ContainsFunc(s.portsOf(pod), func(p traffic.AwaitedPort) bool {
			isSame := p.Number == awaited.Number && (p.Node == "") == (awaited.Node == "")
			return isSame && slices.Contains(open, p.Target)
		})
	})
}

// keepsHostPort reports whether the next Pod will have a host port too. Otherwise the port may be somebody else's now.
func keepsHostPort(r state.Reader, svc *corev1.Service, awaited traffic.AwaitedPort) bool {
	isSame := func(p traffic.AwaitedPort) bool { return p.Number == awaited.Number && p.HostIP == awaited.HostIP }
	hasPort := func(pod *corev1.Pod) bool { return slices.ContainsFunc(hostPorts(pod), isSame) }
	next := selectedTemplates(r, svc)
	return len(next) == 0 || slices.ContainsFunc(next, hasPort) // a declared Pod has no template
}

// addAddresses adds the addresses of a Compose service's leaving Pods to those that clients may have kept.
func (s succession) addAddresses(kept []netip.Addr) []netip.Addr {
	if !dockeropts.HasServiceNames(s.svc) {
		return nil
	}
	for _, pod := range s.leaving {
		address, err := netip.ParseAddr(pod.Status.PodIP)
		if err == nil && !pod.Spec.HostNetwork && !slices.Contains(kept, address) {
			kept = append(kept, address)
		}
	}
	return kept
}
