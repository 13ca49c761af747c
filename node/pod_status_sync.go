package node

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/wakeup"
)

// syncStatus derives the Pod's status from the observed state, and reports it if it has changed.
func (w *podWorker) syncStatus(ctx context.Context) {
	o := w.observed
	if o.anyAwaitsRelist() {
		return // the next relist provides the instance's ID
	}
	s := podStatus(w.desired, o)
	debug := w.sessions.AddToStatus(w.ref.UID, &o.LastStatus, &s)
	w.redactStatus(&s)
	// The sockets are not redacted. A Secret may hold "0.0.0.0", and a gap in the list would give that away.
	w.sockets.addToStatus(&s, w.desired.Pod, o)
	w.writes.addToStatus(ctx, &s, w.desired, o)
	addDigests(&s, w.desired.Pod, o)
	w.addNames(&s)
	addVolumePaths(&s, w.desired.Pod, o)
	addAppliedJoins(&s, o)
	w.recordStartDuration(&s)
	snapshot := *w.desired.Pod
	snapshot.Status = s
	w.mu.Lock()
	w.pod = &snapshot
	w.finished = podFinished(w.desired, o)
	w.mu.Unlock()
	if !w.desired.terminating() {
		w.beforeDeletion = &snapshot
	}
	if w.initialProbesFinished() {
		w.routes.SetLocalPod(w.ref.UID, localEndpoint(&s))
	}
	if w.releasingHostPorts() {
		s = unreadyStatus(w.desired, o)
		w.redactStatus(&s)
	}
	if w.desired.Gone || !w.assigned || apiequality.Semantic.DeepEqual(o.LastStatus, s) {
		return
	}
	w.recordBackoff(&o.LastStatus, &s)
	w.recordJoinProblem(&o.LastStatus, &s)
	u := urgencyOf(&o.LastStatus, &s)
	o.LastStatus = s
	w.statusManager.setPodStatus(nodeproto.PodStatus{PodRef: w.ref, Status: s, Debug: debug}, u)
}

// localEndpoint returns what this node's own routes must know of a Pod. A Pod that has terminated no longer owns its
// address.
func localEndpoint(s *corev1.PodStatus) routing.LocalPod {
	if podstatus.IsTerminalPhase(s.Phase) {
		return routing.LocalPod{}
	}
	ready := findCondition(s, corev1.PodReady)
	var ports []string
	open, _ := listening.ReachablePorts(&corev1.Pod{Status: *s})
	for _, port := range open {
		ports = append(ports, strconv.Itoa(int(port)))
	}
	return routing.LocalPod{
		Ready:    ready.Status == corev1.ConditionTrue,
		IsPaused: ready.Reason == provision.StoppedForCopy,
		Address:  s.PodIP,
		Ports:    strings.Join(ports, " "),
	}
}

// releasingHostPorts reports whether the Pod has terminated and is about to free its host ports. Servers reassign the
// ports as soon as they learn that the Pod has terminated, so until the ports are free the Pod is only reported as not
// ready. If freeing the ports fails, the termination is reported immediately.
func (w *podWorker) releasingHostPorts() bool {
	return w.retryDelay == 0 && w.mayAct() && nextAction(w.desired, w.observed).Verb == stopSandbox
}

// recordBackoff records an Event for each container that has begun to back off.
func (w *podWorker) recordBackoff(before, after *corev1.PodStatus) {
	for c := range containers(w.desired.Pod) {
		s, old := findContainerStatus(after, c.Name), findContainerStatus(before, c.Name)
		if waitingReason(s) == "" || old != nil && waitingReason(old) == waitingReason(s) {
			continue
		}
		switch waitingReason(s) {
		case reasonCrashLoop, reasonRunError:
			message := wording.For(w.desired.Pod).Text(wording.RestartBackOff, c.Name, kubeletName(w.desired.Pod))
			w.recorder.warning(w.desired.Pod, c.Name, "BackOff", message)
		case reasonImagePullBackOff:
			w.recorder.normal(w.desired.Pod, c.Name, "BackOff", fmt.Sprintf("Back-off pulling image %q", c.Image))
		}
	}
}

// initialProbesFinished reports whether every running container's readiness probe has a result, and then closes
// initialProbesDone.
func (w *podWorker) initialProbesFinished() bool {
	if wakeup.IsClosed(w.initialProbesDone) {
		return true
	}
	for c := range containers(w.desired.Pod) {
		if last := w.observed.latest(c.Name); last.alive() && !w.observed.healthOf(last).Probed {
			return false
		}
	}
	close(w.initialProbesDone)
	return true
}

// recordStartDuration records once the time from the Pod's arrival until all its containers are running.
func (w *podWorker) recordStartDuration(s *corev1.PodStatus) {
	if w.startRecorded || w.observed.Adopted {
		return
	}
	for i := range s.ContainerStatuses {
		if s.ContainerStatuses[i].State.Running == nil {
			return
		}
	}
	w.startRecorded = true
	w.metrics.podStartDuration.Observe(time.Since(w.observed.StartTime).Seconds())
}
