package health

import (
	"cmp"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/object/readiness"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// schedulingGrace is how long a new Pod may fit nowhere. Other Pods of the same commit may still be leaving.
	schedulingGrace = 10 * time.Second
	// creationGrace is how long a Pod may take to pull its images and run its init containers.
	creationGrace = 10 * time.Minute
	// readinessGrace is how long running containers may take to become ready, in addition to what their probes allow.
	readinessGrace = 2 * time.Minute
)

// The reasons of Pods and workloads.
const (
	reasonStarting      = "Starting"
	reasonTerminating   = "Terminating"
	reasonUnschedulable = "Unschedulable"
	reasonCrashing      = "Crashing"
	reasonExited        = "Exited"
	reasonCannotRun     = "CannotRun"
	reasonNotReady      = "NotReady"
	reasonSlowStart     = "SlowStart"
	reasonTakeover      = dockeropts.WaitingForTakeover
)

// podHealth is the health of a Pod, without the texts.
type podHealth struct {
	state    State // Healthy, Progressing or Down
	reason   string
	since    time.Time
	deadline time.Time // when a Progressing Pod counts as Down; zero for never
	problem  podproblem.PodProblem
}

// JudgePod returns the health of one Pod. It always has one Step.
func JudgePod(view state.Reader, pod *corev1.Pod, now time.Time) Check {
	in := &inputs{view: view, now: now}
	return podCheck(pod, classify(in, pod))
}

func podCheck(pod *corev1.Pod, h podHealth) Check {
	return Check{
		Subject: RefOf(pod),
		State:   h.state,
		Reason:  h.reason,
		Since:   h.since,
		Steps:   []Step{podStep(pod, h)},
	}
}

// classifyPod returns the health that a Pod has once its deadline has passed.
func classifyPod(pod *corev1.Pod) podHealth {
	h := podHealth{state: Down, problem: podproblem.DiagnosePod(pod)}
	if h.problem.Severity == podproblem.Healthy && pod.DeletionTimestamp == nil {
		return podHealth{state: Healthy}
	}
	created := pod.CreationTimestamp.Time
	h.since = cmp.Or(podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time, created)
	switch severity := h.problem.Severity; {
	case severity == podproblem.Healthy:
		h.state, h.reason = Progressing, reasonTerminating
	case isServedByCompose(pod, h.problem):
		h.state, h.reason = Progressing, reasonTakeover
	case severity == podproblem.Unscheduled:
		h.reason, h.deadline = reasonUnschedulable, created.Add(schedulingGrace)
	case dockeropts.StoppedContainer(pod) != nil:
		h.reason = reasonExited
	case severity == podproblem.NotReady && readiness.WasReady(pod):
		h.reason = reasonNotReady
	case severity != podproblem.Starting && crashedContainer(pod) != nil:
		h.reason = reasonCrashing
	case severity == podproblem.Broken:
		h.reason = reasonCannotRun
	case severity == podproblem.NotReady:
		h.reason, h.deadline = reasonNotReady, readinessDeadline(pod)
	default:
		scheduled := times.Later(created, podstatus.PodCondition(pod, corev1.PodScheduled).LastTransitionTime.Time)
		h.reason, h.deadline = reasonSlowStart, scheduled.Add(creationGrace)
	}
	return h
}

// lastStart returns when the last of a Pod's running containers started.
func lastStart(pod *corev1.Pod) time.Time {
	last := pod.CreationTimestamp.Time
	for i := range pod.Status.ContainerStatuses {
		if running := pod.Status.ContainerStatuses[i].State.Running; running != nil {
			last = times.Later(last, running.StartedAt.Time)
		}
	}
	return last
}

// crashedContainer returns a container that has exited unexpectedly and is not ready again, or nil.
func crashedContainer(pod *corev1.Pod) *corev1.ContainerStatus {
	var restarted *corev1.ContainerStatus
	for _, list := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for i := range list {
			switch c := &list[i]; {
			case podproblem.IsCrashing(c):
				return c
			case c.State.Running != nil && !c.Ready && lastExitCode(c) != 0 && restarted == nil:
				restarted = c
			}
		}
	}
	return restarted
}

// lastExitCode returns how a container exited before its last restart, or 0 if it has not been restarted, or
// only for a backup.
func lastExitCode(c *corev1.ContainerStatus) int32 {
	if last := c.LastTerminationState.Terminated; last != nil && last.Reason != provision.StoppedForCopy {
		return last.ExitCode
	}
	return 0
}

// podStep describes a Pod's health.
func podStep(pod *corev1.Pod, h podHealth) Step {
	step := Step{Ref: RefOf(pod)}
	name := wording.Short(pod).String()
	if h.state == Down {
		step.Command = describePodCommand(pod)
	}
	switch h.reason {
	case "":
		step.Text = name + " is running"
		if pod.Status.Phase == corev1.PodSucceeded || dockeropts.IsCompleted(pod) {
			step.Text = name + " has completed"
		}
	case reasonStarting:
		step.Text = name + " is starting"
	case reasonTerminating:
		step.Text = name + " is terminating"
	case reasonUnschedulable:
		step.Text = withDetail(name+" is Pending", h.problem.Message)
	case reasonCannotRun:
		step.Text = withDetail(name+" cannot run", h.problem.Summary())
	case reasonTakeover:
		step.Text = withDetail(name+" waits for the takeover", h.problem.Message)
	case reasonSlowStart:
		step.Text = name + " has not started in time"
	case reasonNotReady:
		step.Text = notReadyText(pod)
		step.setPodLog(pod, Log{Container: unreadyContainer(pod)})
	case reasonExited:
		step.Text = withDetail(name+" has stopped", h.problem.Summary())
		step.setPodLog(pod, Log{Container: dockeropts.StoppedContainer(pod).Name})
	case reasonCrashing:
		c := crashedContainer(pod)
		step.Text = crashText(pod, c)
		previous := c.State.Terminated == nil && c.RestartCount > 0
		step.setPodLog(pod, Log{Container: c.Name, Previous: previous})
	}
	return step
}

// crashText says how a container exited. The text stays the same throughout a crash loop.
func crashText(pod *corev1.Pod, c *corev1.ContainerStatus) string {
	name, container := wording.Short(pod).String(), podproblem.ContainerTitle(pod, c.Name)
	text := name + " has crashed"
	switch {
	case podstatus.PodFinished(pod):
		text = name + " has failed"
	case c.RestartCount > 1 || c.RestartCount == 1 && c.State.Running == nil:
		text = name + " keeps crashing"
	}
	last := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	switch {
	case last == nil:
		return text
	case last.Reason == "OOMKilled":
		return text + ": " + container + " ran out of memory" + memoryAdvice(pod, c.Name)
	}
	nodeMessage, _ := containeroutput.SplitMessage(last)
	return withDetail(text, cmp.Or(nodeMessage, fmt.Sprintf("%s exited with code %d", container, last.ExitCode)))
}

// unreadyContainer returns the name of the first container that is not ready, or "".
func unreadyContainer(pod *corev1.Pod) string {
	for i := range pod.Status.ContainerStatuses {
		if c := &pod.Status.ContainerStatuses[i]; !c.Ready {
			return c.Name
		}
	}
	return ""
}

// setLog makes a log the next thing to look at.
func (s *Step) setLog(log Log) {
	s.Log = &log
	s.Command = "mainstay logs " + log.Pod + " -n " + log.Namespace
	if log.Container != "" {
		s.Command += " -c " + log.Container
	}
	if log.Previous {
		s.Command += " --previous"
	}
}

// setPodLog is like setLog for a log of a Pod that exists. The command names a Compose service as such.
func (s *Step) setPodLog(pod *corev1.Pod, log Log) {
	log.Namespace, log.Pod = pod.Namespace, pod.Name
	s.setLog(log)
	if service := composeview.ServiceIn(pod, log.Container).Argument(); service != "" {
		s.Command = "mainstay logs " + service
		if log.Previous {
			s.Command += " --previous"
		}
	}
}

// judgeBarePod checks a Pod that no workload owns.
func judgeBarePod(in *inputs, pod *corev1.Pod) verdict {
	h := classify(in, pod)
	if task := taskAwaitedBy(in, pod); task.VolumeTask != nil && pod.Spec.NodeName == "" {
		h = task.podHealth(h)
	}
	switch deadline := updateDeadline(in, pod, h); {
	case metav1.GetControllerOfNoCopy(pod) != nil, object.IsOneOff(pod):
		return verdict{}
	case in.now.Before(deadline):
		subject := RefOf(pod)
		v := newVerdict(subject, Progressing, reasonRollingOut, "Pod "+pod.Name+" is being updated", "")
		v.recheckAt = deadline
		return v
	case h.state == Healthy:
		return verdict{}
	}
	v := taskAwaitedBy(in, pod).explain(verdict{Check: podCheck(pod, h), recheckAt: h.deadline})
	if h.state == Down {
		v.Steps, v.DependsOn = explainPod(in, pod)
	}
	if pod.Status.Phase == corev1.PodFailed && pod.Spec.RestartPolicy != corev1.RestartPolicyAlways {
		v.State = Degraded // it is a task that has failed, like a Job
	}
	return v
}

// updateDeadline returns until when a bare Pod may be unready because a commit restarts its containers in place. It
// returns the zero time if no such update is under way.
func updateDeadline(in *inputs, pod *corev1.Pod, h podHealth) time.Time {
	isUpdating := in.past.everComplete && !in.past.complete && !in.past.state().IsFailing()
	isRestarting := h.problem.Severity == podproblem.NotReady || h.reason == reasonCrashing && !h.problem.CrashLooping
	switch {
	case !isUpdating || podstatus.PodFinished(pod):
		return time.Time{}
	case h.state == Healthy && hasPendingUpdate(pod):
		return in.now.Add(creationGrace) // the old container still serves
	case isRestarting:
		return times.Later(readinessDeadline(pod), h.since.Add(readinessGrace))
	}
	return time.Time{}
}

// hasPendingUpdate reports whether a Pod waits for new images or a resize, or still runs an old image.
func hasPendingUpdate(pod *corev1.Pod) bool {
	return podspec.NewImagesRecord.Has(pod) || podspec.OutdatedContainer(pod) != "" || podspec.ResizeMessage(pod) != ""
}
