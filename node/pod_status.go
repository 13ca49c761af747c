package node

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/runtime"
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

// podStatus returns the status that a kubelet would report for the observed state. Conditions that are unchanged from
// o.LastStatus keep their transition times.
func podStatus(d desiredState, o *observedState) corev1.PodStatus {
	s := corev1.PodStatus{
		ObservedGeneration: d.Pod.Generation,
		QOSClass:           qos.ComputePodQOS(d.Pod),
		StartTime:          o.LastStatus.StartTime,
	}
	if s.StartTime == nil && !o.StartTime.IsZero() {
		s.StartTime = new(metav1.NewTime(o.StartTime.Truncate(time.Second)))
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
	setDisruptionTarget(&s, d, o)
	return s
}

// unreadyStatus returns the last reported status with no app container ready.
func unreadyStatus(d desiredState, o *observedState) corev1.PodStatus {
	s := *o.LastStatus.DeepCopy()
	if readyStatus(&s) != corev1.ConditionTrue {
		return s
	}
	for i := range s.ContainerStatuses {
		s.ContainerStatuses[i].Ready = false
	}
	s.Conditions = nil
	setConditions(&s, d, o)
	return s
}

func setAddresses(s *corev1.PodStatus, d desiredState, o *observedState) {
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
	case podFinished(d, o):
		s.PodIP = o.LastStatus.PodIP // as in Kubernetes, although another Pod may have the address by now
	}
	if s.PodIP != "" {
		s.PodIPs = []corev1.PodIP{{IP: s.PodIP}}
	}
}

// containerStatus returns the status of an app container.
func containerStatus(d desiredState, o *observedState, c *corev1.Container) corev1.ContainerStatus {
	s := corev1.ContainerStatus{Name: c.Name, Image: c.Image, Started: new(false)}
	last := o.latest(c.Name)
	if last == nil {
		known := findContainerStatus(&o.LastStatus, c.Name)
		if known != nil && podstatus.IsTerminalPhase(o.LastStatus.Phase) {
			s = *known // the container has since been removed
			if s.State.Running != nil {
				s.State, s.Ready = lastTermination(known), false
			}
			return s
		}
		s.State.Waiting = waitingState(d, o, c)
		if known := findContainerStatus(&o.LastStatus, c.Name); known != nil && known.ContainerID != "" {
			s.RestartCount = known.RestartCount
			s.LastTerminationState = lastTermination(known)
			s.AllocatedResources, s.Resources = known.AllocatedResources, known.Resources
			s.VolumeMounts = known.VolumeMounts
		}
		return s
	}
	fillInstanceFields(&s, last)
	s.VolumeMounts = imageMounts(d.Pod, c, last.VolumePaths)
	known := findContainerStatus(&o.LastStatus, c.Name)
	isReported := known != nil && known.ContainerID != "" && known.ContainerID == s.ContainerID
	if isReported && len(last.VolumePaths) == 0 {
		s.VolumeMounts = known.VolumeMounts // a container that the engine has forgotten cannot be inspected
	}
	if before := o.previous(c.Name); before != nil && before.State == runtime.Exited {
		s.LastTerminationState.Terminated = o.terminatedState(before)
		// The size of a starting instance is not known yet. Without any, the servers would think that this node cannot
		// resize the Pod, and replace it.
		fillResources(&s, c, before)
	}
	fillResources(&s, c, last)
	switch {
	case last.alive():
		s.State.Running = &corev1.ContainerStateRunning{StartedAt: apiTime(last.Started)}
		h := o.healthOf(last)
		s.Started = &h.Started
		isExiting := o.exitAnnounced(last) && !dockeropts.IsOneShot(d.Pod, c.Name) // a one-shot may be completing
		s.Ready = h.Started && h.Ready && last.State == runtime.Running &&
			o.inCurrentSandbox(last) && !isExiting &&
			o.Eviction.Message == "" && !o.ShuttingDown && !o.CopyStop && !deadlineExceeded(d, o)
	case last.State == runtime.Created:
		s.State.Waiting = waitingState(d, o, c)
	default:
		s.State.Terminated = o.terminatedState(last)
		w := waitingState(d, o, c)
		starting := w.Reason == runtime.ReasonCreating || w.Reason == runtime.ReasonInitializing
		// After a reboot, a container starts whatever its option restart says. As Terminated, it would seem stopped.
		seemsStopped := dockeropts.ForbidsRestart(d.Pod, c.Name, last.ExitCode, last.Attempt)
		if (!starting || seemsStopped) && willRestart(d, o, c, last) {
			s.LastTerminationState = s.State
			s.State = corev1.ContainerState{Waiting: w}
		}
	}
	return s
}

// fillInstanceFields sets the fields that identify a container instance.
func fillInstanceFields(s *corev1.ContainerStatus, inst *containerInstance) {
	s.RestartCount = int32(inst.Attempt)
	s.ImageID = inst.ImageID
	if inst.Image != "" {
		s.Image = inst.Image
	}
	if inst.ID != "" {
		s.ContainerID = runtime.ContainerIDPrefix + inst.ID
	}
}

// initStatus returns the status of an init container: unlike an app container, it is ready once it has succeeded.
func initStatus(d desiredState, o *observedState, c *corev1.Container) corev1.ContainerStatus {
	s := containerStatus(d, o, c)
	if podstatus.IsSidecar(c) {
		return s
	}
	last := o.latest(c.Name)
	switch {
	case last == nil && (appContainersStarted(d, o) || podFinished(d, o) && appHasRun(d, o)):
		// A finished Pod has no sandbox, so appContainersStarted is false for it.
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

// willRestart reports whether another container instance will follow one that has exited.
func willRestart(d desiredState, o *observedState, c *corev1.Container, last *containerInstance) bool {
	if d.terminating() || o.ShuttingDown || podFinished(d, o) {
		return false
	}
	for i := range d.Pod.Spec.InitContainers {
		if d.Pod.Spec.InitContainers[i].Name == c.Name {
			return podstatus.IsSidecar(c) || last.ExitCode != 0
		}
	}
	return shouldRestart(d.Pod, last) && !staysExited(d, o, last)
}

// waitingState returns why a container is not running.
func waitingState(d desiredState, o *observedState, c *corev1.Container) *corev1.ContainerStateWaiting {
	state := o.container(c.Name)
	last := o.latest(c.Name)
	reader := wording.For(d.Pod)
	switch {
	case state.Failure.inBackoff(o.Now):
		return waitingStateForFailure(reader, state.Failure, c.Image, o.Now)
	case last != nil && last.State == runtime.Exited && earliestStart(o, c).After(o.Now):
		if last.failedStart() {
			return &corev1.ContainerStateWaiting{Reason: reasonRunError, Message: last.Message}
		}
		message := reader.Text(wording.RestartDelayed,
			state.Backoff.delayAfter(last.runDuration()), c.Name, kubeletName(d.Pod))
		return &corev1.ContainerStateWaiting{Reason: reasonCrashLoop, Message: message}
	case state.Failure.Reason != "":
		return waitingStateForFailure(reader, state.Failure, c.Image, o.Now)
	case o.stoppedForCopy(last):
		return &corev1.ContainerStateWaiting{Reason: provision.StoppedForCopy}
	case !o.Sandbox.Running && needsOperator(o.SandboxFailure.Reason):
		return waitingStateForFailure(reader, o.SandboxFailure, c.Image, o.Now)
	default:
		return &corev1.ContainerStateWaiting{Reason: runtime.DefaultWaitingReason(d.Pod), Message: sandboxMessage(o)}
	}
}

// needsOperator reports whether a waiting reason means that a person must act before the Pod can start.
func needsOperator(reason string) bool {
	return reason == dockeropts.WaitingForTakeover || reason == dockeropts.WaitingForNetwork ||
		reason == hostport.InUse || reason == runtime.WaitingForFile
}

// sandboxMessage returns why the Pod has no sandbox: "" if the sandbox is running, or if the agent has not tried to
// create it yet.
func sandboxMessage(o *observedState) string {
	if o.Sandbox.Running {
		return ""
	}
	return cmp.Or(o.AdmissionBlocked, o.SandboxFailure.Message)
}

// waitingStateForFailure returns the waiting state for a failure. As in Kubernetes, ErrImagePull soon turns into
// ImagePullBackOff.
func waitingStateForFailure(
	reader wording.Reader, failure syncFailure, image string, now time.Time,
) *corev1.ContainerStateWaiting {
	waiting := &corev1.ContainerStateWaiting{Reason: failure.Reason, Message: failure.Message}
	switch {
	case failure.Reason != reasonErrImagePull:
	case now.Before(failure.Since.Add(errImagePullDuration)):
		waiting.Message = reader.Text(wording.PullFailed, image, failure.Message)
	default:
		waiting.Reason = reasonImagePullBackOff
		waiting.Message = reader.Text(wording.PullBackOff, image, failure.Message)
	}
	return waiting
}

// kubeletName names a Pod as the kubelet's messages do.
func kubeletName(pod *corev1.Pod) string {
	return fmt.Sprintf("%s_%s(%s)", pod.Name, pod.Namespace, pod.UID)
}

// terminatedState returns how a container instance terminated.
func (o *observedState) terminatedState(inst *containerInstance) *corev1.ContainerStateTerminated {
	t := &corev1.ContainerStateTerminated{
		ExitCode:   int32(inst.ExitCode),
		Reason:     reasonError,
		Message:    inst.Message,
		StartedAt:  apiTime(inst.Started),
		FinishedAt: apiTime(inst.exitedAt()),
	}
	if inst.ID != "" {
		t.ContainerID = runtime.ContainerIDPrefix + inst.ID
	}
	switch {
	case inst.Unknown:
		t.Reason, t.Message = reasonStatusUnknown, messageLost
	case o.stoppedForCopy(inst):
		t.Reason = provision.StoppedForCopy
	case inst.OOMKilled:
		t.Reason = reasonOOMKilled
	case inst.failedStart():
		t.Reason = reasonStartError
	case inst.ExitCode == 0:
		t.Reason = reasonCompleted
	}
	return t
}

// apiTime truncates a time to whole seconds, as the API does. Zero stays zero.
func apiTime(t time.Time) metav1.Time {
	if t.IsZero() {
		return metav1.Time{}
	}
	return metav1.NewTime(t.Truncate(time.Second))
}

// findContainerStatus returns a container's status, nil if there is none.
func findContainerStatus(s *corev1.PodStatus, name string) *corev1.ContainerStatus {
	for _, all := range [][]corev1.ContainerStatus{s.InitContainerStatuses, s.ContainerStatuses} {
		for i := range all {
			if all[i].Name == name {
				return &all[i]
			}
		}
	}
	return nil
}

// statusIn returns the status of a container if it describes this instance, and otherwise nil.
func (inst *containerInstance) statusIn(s *corev1.PodStatus) *corev1.ContainerStatus {
	known := findContainerStatus(s, inst.Name)
	if known == nil || known.ContainerID != runtime.ContainerIDPrefix+inst.ID {
		return nil
	}
	if inst.Restarted && int(known.RestartCount) != inst.Attempt {
		return nil
	}
	return known
}

// lastTermination returns the last termination recorded in a status. A container recorded as running is treated as
// lost.
func lastTermination(s *corev1.ContainerStatus) corev1.ContainerState {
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

// formatNames formats container names as in Kubernetes' messages.
func formatNames(list []string) string { return "[" + strings.Join(list, " ") + "]" }

// readyStatus returns the status of the Ready condition.
func readyStatus(s *corev1.PodStatus) corev1.ConditionStatus {
	return findCondition(s, corev1.PodReady).Status
}

// findCondition returns a condition of a status. A missing one is Unknown.
func findCondition(s *corev1.PodStatus, t corev1.PodConditionType) corev1.PodCondition {
	return podstatus.PodCondition(&corev1.Pod{Status: *s}, t)
}

// waitingReason returns why a container is waiting, or "" if it is not.
func waitingReason(c *corev1.ContainerStatus) string {
	if c.State.Waiting == nil {
		return ""
	}
	return c.State.Waiting.Reason
}
