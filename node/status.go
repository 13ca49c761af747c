package node

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubectl/pkg/util/qos"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// Reasons as Kubernetes writes them.
const (
	reasonErrImagePull     = "ErrImagePull"
	reasonImagePullBackOff = "ImagePullBackOff"
	reasonImageNeverPull   = "ErrImageNeverPull"
	reasonConfigError      = "CreateContainerConfigError"
	reasonCreateError      = "CreateContainerError"
	reasonRunError         = "RunContainerError"
	reasonCrashLoop        = "CrashLoopBackOff"
	reasonCreating         = "ContainerCreating"
	reasonInitializing     = "PodInitializing"
	reasonCompleted        = "Completed"
	reasonError            = "Error"
	reasonOOMKilled        = "OOMKilled"
	reasonStartError       = "StartError"
	reasonStatusUnknown    = "ContainerStatusUnknown"
	reasonEvicted          = "Evicted"
	reasonDeadline         = "DeadlineExceeded"
	reasonPodCompleted     = "PodCompleted"
	reasonPodFailed        = "PodFailed"
	reasonNotReady         = "ContainersNotReady"
	reasonNotInitialized   = "ContainersNotInitialized"
	messageDeadline        = "Pod was active on the node longer than the specified deadline"
	messageLost            = "The container could not be located when the pod was terminated"
	messageInitUnknown     = "Unable to get init container status from container runtime" +
		" and pod has been initialized, treat it as exited normally"
)

// containerIDPrefix precedes an engine's container ID in the API.
const containerIDPrefix = "docker://"

// podStatus returns the status that a kubelet would report for the observed state. Conditions that are unchanged from
// o.Last keep their transition times.
func podStatus(d desired, o *observed) corev1.PodStatus {
	s := corev1.PodStatus{
		ObservedGeneration: d.Pod.Generation,
		QOSClass:           qos.ComputePodQOS(d.Pod),
		StartTime:          o.Last.StartTime,
	}
	if s.StartTime == nil && !o.Start.IsZero() {
		s.StartTime = ptr.To(metav1.NewTime(o.Start.Truncate(time.Second)))
	}
	for i := range d.Pod.Spec.InitContainers {
		c := &d.Pod.Spec.InitContainers[i]
		s.InitContainerStatuses = append(s.InitContainerStatuses, initStatus(d, o, c))
	}
	for i := range d.Pod.Spec.Containers {
		c := &d.Pod.Spec.Containers[i]
		s.ContainerStatuses = append(s.ContainerStatuses, containerStatus(d, o, c))
	}
	setAddresses(&s, d, o)
	setPhase(&s, d, o)
	setConditions(&s, d, o)
	setDisruption(&s, d, o)
	return s
}

// unready returns the last reported status with no app container ready.
func unready(d desired, o *observed) corev1.PodStatus {
	s := *o.Last.DeepCopy()
	if readyIn(&s) != corev1.ConditionTrue {
		return s
	}
	for i := range s.ContainerStatuses {
		s.ContainerStatuses[i].Ready = false
	}
	s.Conditions = nil
	setConditions(&s, d, o)
	return s
}

func setAddresses(s *corev1.PodStatus, d desired, o *observed) {
	for _, ip := range o.HostIPs {
		s.HostIPs = append(s.HostIPs, corev1.HostIP{IP: ip})
	}
	if len(o.HostIPs) > 0 {
		s.HostIP = o.HostIPs[0]
	}
	switch {
	case o.Sandbox.Running && o.Sandbox.IP.IsValid():
		s.PodIP = o.Sandbox.IP.String()
	case d.Pod.Spec.HostNetwork && o.Sandbox.Running:
		s.PodIP = s.HostIP
	case finished(d, o):
		s.PodIP = o.Last.PodIP // as in Kubernetes, although another Pod may have the address by now
	}
	if s.PodIP != "" {
		s.PodIPs = []corev1.PodIP{{IP: s.PodIP}}
	}
}

// containerStatus returns the status of an app container.
func containerStatus(d desired, o *observed, c *corev1.Container) corev1.ContainerStatus {
	s := corev1.ContainerStatus{Name: c.Name, Image: c.Image, Started: ptr.To(false)}
	last := o.latest(c.Name)
	if last == nil {
		if known := statusOf(&o.Last, c.Name); known != nil && object.FinalPhase(o.Last.Phase) {
			s = *known // the container has been removed since
			if s.State.Running != nil {
				s.State, s.Ready = lastOf(known), false
			}
			return s
		}
		s.State.Waiting = waiting(d, o, c)
		if known := statusOf(&o.Last, c.Name); known != nil && known.ContainerID != "" {
			s.RestartCount = known.RestartCount
			s.LastTerminationState = lastOf(known)
		}
		return s
	}
	fill(&s, last)
	fillResources(&s, c, last)
	if before := o.previous(c.Name); before != nil && before.State == runtime.Exited {
		s.LastTerminationState.Terminated = terminated(before)
	}
	switch {
	case last.alive():
		s.State.Running = &corev1.ContainerStateRunning{StartedAt: seconds(last.Started)}
		h := o.healthOf(last)
		s.Started = &h.Started
		s.Ready = h.Started && h.Ready && last.State == runtime.Running && o.here(last) && !o.ended(last) &&
			o.Evicted == "" && !overdue(d, o)
	case last.State == runtime.Created:
		s.State.Waiting = waiting(d, o, c)
	default:
		s.State.Terminated = terminated(last)
		w := waiting(d, o, c)
		starting := w.Reason == reasonCreating || w.Reason == reasonInitializing
		if !starting && willRestart(d, o, c, last) {
			s.LastTerminationState = s.State
			s.State = corev1.ContainerState{Waiting: w}
		}
	}
	return s
}

// fill sets the fields that identify an attempt.
func fill(s *corev1.ContainerStatus, a *attempt) {
	s.RestartCount = int32(a.Attempt)
	s.ImageID = a.ImageID
	if a.Image != "" {
		s.Image = a.Image
	}
	if a.ID != "" {
		s.ContainerID = containerIDPrefix + a.ID
	}
}

// initStatus returns the status of an init container: unlike others, it is ready once it has succeeded.
func initStatus(d desired, o *observed, c *corev1.Container) corev1.ContainerStatus {
	s := containerStatus(d, o, c)
	if object.Sidecar(c) {
		return s
	}
	last := o.latest(c.Name)
	switch {
	case last == nil && (appsBegun(d, o) || finished(d, o) && appHasRun(d, o)): // a Pod that finished has no sandbox
		s.State = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
			Reason:  reasonCompleted,
			Message: messageInitUnknown,
		}}
		s.Ready = true
	case last == nil:
	case last.State == runtime.Exited && last.ExitCode == 0:
		s.Ready = true
	default:
		s.Ready = false
	}
	return s
}

// willRestart reports whether another attempt will follow one that has ended.
func willRestart(d desired, o *observed, c *corev1.Container, last *attempt) bool {
	if d.stop() || finished(d, o) {
		return false
	}
	for i := range d.Pod.Spec.InitContainers {
		if d.Pod.Spec.InitContainers[i].Name == c.Name {
			return object.Sidecar(c) || last.ExitCode != 0
		}
	}
	return restarts(d.Pod, last)
}

// waiting returns why a container does not run.
func waiting(d desired, o *observed, c *corev1.Container) *corev1.ContainerStateWaiting {
	t := o.track(c.Name)
	last := o.latest(c.Name)
	switch {
	case t.Hold.holds(o.Now):
		return held(t.Hold, c.Image, o.Now)
	case last != nil && last.State == runtime.Exited && startsAt(o, c).After(o.Now):
		if last.failedStart() {
			return &corev1.ContainerStateWaiting{Reason: reasonRunError, Message: last.Message}
		}
		message := fmt.Sprintf("back-off %s restarting failed container=%s pod=%s_%s(%s)",
			t.Backoff.wait(last.ran()), c.Name, d.Pod.Name, d.Pod.Namespace, d.Pod.UID)
		return &corev1.ContainerStateWaiting{Reason: reasonCrashLoop, Message: message}
	case t.Hold.Reason != "":
		return held(t.Hold, c.Image, o.Now)
	default:
		return &corev1.ContainerStateWaiting{Reason: notYetStarted(d.Pod), Message: sandboxMessage(o)}
	}
}

// notYetStarted returns the waiting reason for containers that have not started and have had no error.
func notYetStarted(pod *corev1.Pod) string {
	if len(pod.Spec.InitContainers) > 0 {
		return reasonInitializing
	}
	return reasonCreating
}

// sandboxMessage returns why the Pod has no sandbox: "" if it has one, or if none was tried yet.
func sandboxMessage(o *observed) string {
	if o.Sandbox.Running {
		return ""
	}
	return cmp.Or(o.Barred, o.SandboxHold.Message)
}

// held returns the waiting state for a problem. As in Kubernetes, ErrImagePull soon turns into ImagePullBackOff.
func held(p problem, image string, now time.Time) *corev1.ContainerStateWaiting {
	if p.Reason == reasonErrImagePull && !now.Before(p.Since.Add(pullShownAs)) {
		return &corev1.ContainerStateWaiting{
			Reason:  reasonImagePullBackOff,
			Message: fmt.Sprintf("Back-off pulling image %q: %s: %s", image, reasonErrImagePull, p.Message),
		}
	}
	return &corev1.ContainerStateWaiting{Reason: p.Reason, Message: p.Message}
}

// terminated returns how an attempt ended.
func terminated(a *attempt) *corev1.ContainerStateTerminated {
	t := &corev1.ContainerStateTerminated{
		ExitCode:   int32(a.ExitCode),
		Reason:     reasonError,
		Message:    a.Message,
		StartedAt:  seconds(a.Started),
		FinishedAt: seconds(a.endedAt()),
	}
	if a.ID != "" {
		t.ContainerID = containerIDPrefix + a.ID
	}
	switch {
	case a.Unknown:
		t.Reason, t.Message = reasonStatusUnknown, messageLost
	case a.OOMKilled:
		t.Reason = reasonOOMKilled
	case a.failedStart():
		t.Reason = reasonStartError
	case a.ExitCode == 0:
		t.Reason = reasonCompleted
	}
	return t
}

// seconds returns a time as the API carries it, in whole seconds. Zero stays zero.
func seconds(t time.Time) metav1.Time {
	if t.IsZero() {
		return metav1.Time{}
	}
	return metav1.NewTime(t.Truncate(time.Second))
}

// statusOf returns a container's status, nil if there is none.
func statusOf(s *corev1.PodStatus, name string) *corev1.ContainerStatus {
	for _, all := range [][]corev1.ContainerStatus{s.InitContainerStatuses, s.ContainerStatuses} {
		for i := range all {
			if all[i].Name == name {
				return &all[i]
			}
		}
	}
	return nil
}

// lastOf returns the last termination recorded in a status. A container recorded as running is treated as lost.
func lastOf(s *corev1.ContainerStatus) corev1.ContainerState {
	switch {
	case s.State.Terminated != nil:
		return s.State
	case s.State.Running != nil:
		return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{
			Reason:    reasonStatusUnknown,
			Message:   messageLost,
			ExitCode:  exitLost,
			StartedAt: s.State.Running.StartedAt,
		}}
	default:
		return s.LastTerminationState
	}
}

// names formats container names as in Kubernetes' messages.
func names(list []string) string { return "[" + strings.Join(list, " ") + "]" }
