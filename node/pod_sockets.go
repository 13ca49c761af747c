package node

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// Programs open their ports when they start. So the delay between two reads of a Pod's sockets is a fraction of
	// the time since then, within these bounds.
	minSocketDelay     = 250 * time.Millisecond
	maxSocketDelay     = 10 * time.Second
	socketDelayDivisor = 16
	// listeningDelayDivisor applies once a Pod listens. Few programs open another port later.
	listeningDelayDivisor = 2
	// After more than maxClosings reads have missed a socket, the list is withheld until none has closed for
	// closingsResetAfter. Otherwise short-lived listeners would cause a status write at each read.
	maxClosings        = 5
	closingsResetAfter = 10 * time.Minute
	// Until a Pod serves, it is checked for outgoing connections during its first minutes. The delay doubles up to
	// maxConnectionDelay, which is less than the time for which the kernel remembers a closed connection.
	minConnectionDelay = 4 * time.Second
	maxConnectionDelay = 45 * time.Second
	maxConnectionAge   = 15 * time.Minute
)

// socketWatcher follows the listening TCP sockets of one Pod. It belongs to the Pod's worker.
type socketWatcher struct {
	rt runtime.Runtime

	stage      podStage
	stageSince time.Time
	readAt     time.Time // when the next read is due; zero for never

	sockets     []netip.AddrPort // sorted
	known       bool
	closings    int
	lastClosing time.Time
	openedAt    time.Time // when a socket was last seen to open; at first, when the containers started
	isOnTrial   bool      // the last status has said listening.ReasonJustOpened

	hasConnected    bool // before it served
	connectionCheck time.Time
}

// podStage changes whenever a Pod's sockets must be read immediately.
type podStage struct {
	sandbox    runtime.Sandbox
	containers string // the IDs of those that run
	ready      corev1.ConditionStatus
	isDeleted  bool
}

// addToStatus adds the sockets to a status, if they are known.
func (sw *socketWatcher) addToStatus(s *corev1.PodStatus, pod *corev1.Pod, o *observedState) {
	stage := podStage{sandbox: o.Sandbox, ready: readyStatus(s), isDeleted: pod.DeletionTimestamp != nil}
	var startedAt time.Time
	for c := range containers(pod) {
		last := o.latest(c.Name)
		if last.alive() && o.inCurrentSandbox(last) {
			stage.containers += last.ID
			if last.Started.After(startedAt) {
				startedAt = last.Started
			}
		}
	}
	if stage.containers != sw.stage.containers {
		*sw = socketWatcher{rt: sw.rt, openedAt: startedAt}
	}
	if stage.containers == "" || socketsMislead(pod) {
		return
	}
	if stage != sw.stage {
		sw.stage, sw.stageSince = stage, o.Now
		sw.read(o.Now)
	}
	if !sw.known {
		return
	}
	c := listening.Condition(sw.sockets, o.Now)
	before := findCondition(&o.LastStatus, listening.Type)
	if before.Status == c.Status && before.Message == c.Message {
		c.LastTransitionTime = before.LastTransitionTime
	}
	if sw.hasConnected && !sw.serves() && c.Reason == "" {
		c.Reason = listening.ReasonConnected
	}
	if c.Status == corev1.ConditionTrue && c.Reason == "" && isUncheckedService(pod, o) {
		c.Reason = sw.trialReason(before, o.Now)
	}
	sw.isOnTrial = c.Reason == listening.ReasonJustOpened
	s.Conditions = append(s.Conditions, c)
}

// trialReason returns the reason for a service without a healthcheck that listens. During the trial, it schedules a
// read for its end.
func (sw *socketWatcher) trialReason(before corev1.PodCondition, now time.Time) string {
	end := sw.openedAt.Add(listening.Trial)
	isClockSetBack := now.Before(sw.openedAt)
	if before.Reason == listening.ReasonNoHealthcheck || !now.Before(end) || isClockSetBack {
		return listening.ReasonNoHealthcheck
	}
	if end.Before(sw.readAt) {
		sw.readAt = end
	}
	return listening.ReasonJustOpened
}

// isUncheckedService reports whether a Pod runs a Compose service, and none of its containers has a healthcheck.
func isUncheckedService(pod *corev1.Pod, o *observedState) bool {
	for c := range containers(pod) {
		last := o.latest(c.Name)
		if c.ReadinessProbe != nil || last != nil && last.HealthCheck != nil {
			return false
		}
	}
	return pod.Labels[object.ComposeProjectLabel] != "" && !object.IsJobPod(pod)
}

// read reads the sockets and schedules the next read. It reports whether the status may have changed.
func (sw *socketWatcher) read(now time.Time) (changed bool) {
	sockets, err := sw.rt.Listening(sw.stage.sandbox)
	slices.SortFunc(sockets, netip.AddrPort.Compare)
	sw.readAt = nextSocketRead(now, now.Sub(sw.stageSince), len(sockets))
	if errors.Is(err, errors.ErrUnsupported) {
		sw.readAt = time.Time{}
	}
	isClosed := func(socket netip.AddrPort) bool {
		_, found := slices.BinarySearchFunc(sockets, socket, netip.AddrPort.Compare)
		return !found
	}
	if slices.ContainsFunc(sw.sockets, isClosed) {
		sw.closings++
		sw.lastClosing = now
	} else if now.Sub(sw.lastClosing) >= closingsResetAfter {
		sw.closings = 0
	}
	if sw.known && len(sockets) > len(sw.sockets) {
		sw.openedAt = now
	}
	known := err == nil && sw.closings <= maxClosings
	changed = known != sw.known || !slices.Equal(sockets, sw.sockets)
	sw.sockets, sw.known = sockets, known
	return sw.findConnection(now) || changed || sw.isOnTrial
}

// serves reports whether the Pod is ready, and listens.
func (sw *socketWatcher) serves() bool {
	return len(sw.sockets) > 0 && sw.stage.ready == corev1.ConditionTrue
}

// findConnection reports whether a Pod that does not serve has now been seen with a connection for the first time.
// That tells a program that migrates its database from one that waits for it.
func (sw *socketWatcher) findConnection(now time.Time) bool {
	age := now.Sub(sw.stageSince)
	isDue := age >= minConnectionDelay && age < maxConnectionAge && !now.Before(sw.connectionCheck)
	if !isDue || sw.hasConnected || !sw.known || sw.serves() {
		return false
	}
	sw.connectionCheck = now.Add(min(age, maxConnectionDelay))
	connections, err := sw.rt.Connections(sw.stage.sandbox)
	sw.hasConnected = err == nil && slices.ContainsFunc(connections, sw.isOutgoing)
	return sw.hasConnected
}

func (sw *socketWatcher) isOutgoing(c runtime.Connection) bool {
	return !slices.ContainsFunc(sw.sockets, func(socket netip.AddrPort) bool { return socket.Port() == c.Port })
}

// nextSocketRead returns when to read the sockets of a Pod of the given age again.
func nextSocketRead(now time.Time, age time.Duration, sockets int) time.Time {
	delay := age / socketDelayDivisor
	if sockets > 0 {
		delay = age / listeningDelayDivisor
	}
	if delay < maxSocketDelay {
		return now.Add(max(delay, minSocketDelay))
	}
	return now.Truncate(maxSocketDelay).Add(maxSocketDelay) // all Pods at once: waking up costs more than reading
}

// socketsMislead reports whether the sockets in a Pod's network namespace may differ from the ports that it serves.
// They may be the host's, another runtime may have its own network stack, and a container may redirect ports.
func socketsMislead(pod *corev1.Pod) bool {
	for c := range containers(pod) {
		if canChangeNetwork(c) {
			return true
		}
	}
	return pod.Spec.HostNetwork || pod.Annotations[object.RuntimeHandlerAnnotation] != ""
}

// canChangeNetwork reports whether a container may change the links, routes and firewall of its network namespace.
func canChangeNetwork(c *corev1.Container) bool {
	security := ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
	added := ptr.Deref(security.Capabilities, corev1.Capabilities{}).Add
	return ptr.Deref(security.Privileged, false) || slices.ContainsFunc(added, administersNetwork)
}

func administersNetwork(capability corev1.Capability) bool {
	name := strings.TrimPrefix(strings.ToUpper(string(capability)), "CAP_")
	return name == "NET_ADMIN" || name == "SYS_ADMIN" || name == "ALL"
}
