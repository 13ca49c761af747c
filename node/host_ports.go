package node

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
)

const (
	// reasonNodePorts is the kubelet's reason for a Pod that it rejects because a host port is taken.
	reasonNodePorts = "NodePorts"
	// hostPortWait is how long a new Pod waits for a taken host port before it is rejected. A rollout may be about to
	// stop the port's holder. The wait also slows down a controller that replaces each rejected Pod.
	hostPortWait = 5 * time.Second
)

// checkHostPorts admits a new Pod if its host ports are free, and otherwise blocks it and later rejects it. Only Pods
// that bypass the scheduler by setting nodeName can have a conflict. The ports of a Pod that is stopping count as free:
// the new Pod's sandbox waits for them.
func (w *podWorker) checkHostPorts() {
	o := w.observed
	conflict := w.reserveHostPorts()
	if conflict == "" {
		o.RejectAt = time.Time{}
		return
	}
	if o.RejectAt.IsZero() {
		o.RejectAt = o.Now.Add(hostPortWait)
	}
	if o.Now.Before(o.RejectAt) {
		o.AdmissionBlocked = conflict
		return
	}
	message := wording.For(w.desired.Pod).Sprintf("%s was rejected: %s", wording.Pod, conflict)
	w.handleEviction(checkpoint.Eviction{Reason: reasonNodePorts, Message: message})
}

// reserveHostPorts reserves the Pod's host ports. It returns "" on success, or else a message that names the
// conflicting port.
func (w *podWorker) reserveHostPorts() string {
	if w.hostPortsReserved.Load() || len(boundHostPorts(w.desired.Pod)) == 0 {
		return ""
	}
	w.allocating.Lock()
	defer w.allocating.Unlock()
	for _, other := range w.workers() {
		other.mu.Lock()
		pod, stopping := other.pod, other.terminating || other.finished
		other.mu.Unlock()
		if stopping || !other.hostPortsReserved.Load() {
			continue
		}
		if port := conflictingHostPort(w.desired.Pod, pod); port != "" {
			const format = "host port %s is in use by another %s on this node"
			return wording.For(w.desired.Pod).Sprintf(format, port, wording.Pod)
		}
	}
	w.hostPortsReserved.Store(true)
	return ""
}

// boundHostPorts returns the ports that a Pod binds on its node for as long as it runs.
func boundHostPorts(pod *corev1.Pod) (ports []corev1.ContainerPort) {
	add := func(c *corev1.Container) {
		for _, p := range c.Ports {
			if p.HostPort > 0 {
				ports = append(ports, p)
			}
		}
	}
	for i := range pod.Spec.InitContainers {
		if c := &pod.Spec.InitContainers[i]; podstatus.IsSidecar(c) {
			add(c)
		}
	}
	for i := range pod.Spec.Containers {
		add(&pod.Spec.Containers[i])
	}
	return ports
}

// conflictingHostPort returns a host port that both Pods need, such as 80/TCP, or "" if there is none.
func conflictingHostPort(a, b *corev1.Pod) string {
	format := func(p corev1.ContainerPort) string {
		return traffic.FormatPort(&corev1.ServicePort{Port: p.HostPort, Protocol: p.Protocol})
	}
	isWildcard := func(p corev1.ContainerPort) bool { return p.HostIP == "" || p.HostIP == "0.0.0.0" }
	for _, p := range boundHostPorts(a) {
		for _, q := range boundHostPorts(b) {
			if format(p) == format(q) && (p.HostIP == q.HostIP || isWildcard(p) || isWildcard(q)) {
				return format(p)
			}
		}
	}
	return ""
}
