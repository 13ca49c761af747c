package columns

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// nodeLost is the reason in the status of a Pod whose node is considered dead.
const nodeLost = "NodeLost"

func podRow(r *row, p *corev1.Pod) {
	s := summarizePod(p)
	ip := p.Status.PodIP
	if ip == "" && len(p.Status.PodIPs) > 0 {
		ip = p.Status.PodIPs[0].IP
	}
	nominated := orNone(p.Status.NominatedNodeName)
	r.name()
	r.text("Ready", "Ready containers, out of the total.", fmt.Sprintf("%d/%d", s.ready, s.total))
	r.text("Status", "The aggregate status of its containers.", s.status)
	r.text("Restarts", "The number of container restarts, and the time since the last one.", s.restarts.String())
	r.age()
	r.text("IP", "Its address.", orNone(ip)).wide()
	r.text("Node", "The node that it runs on.", orNone(p.Spec.NodeName)).wide()
	r.text("Nominated Node", "The node on which Pods are being preempted for it.", nominated).wide()
	r.text("Readiness Gates", "Readiness gates that are met, out of the total.", readinessGates(p)).wide()
}

// podSummary is what a Pod's row says about all its containers together.
type podSummary struct {
	status       string
	ready, total int // containers, including sidecars
	restarts     restarts
	sidecars     restarts // restarts of the sidecars seen so far
}

// restarts holds the containers' total restart count, and the time of the last exit that led to a restart.
type restarts struct {
	count int32
	last  metav1.Time
}

func (r *restarts) add(c *corev1.ContainerStatus) {
	r.count += c.RestartCount
	if t := c.LastTerminationState.Terminated; t != nil && r.last.Before(&t.FinishedAt) {
		r.last = t.FinishedAt
	}
}

func (r restarts) String() string {
	if r.count != 0 && !r.last.IsZero() {
		return fmt.Sprintf("%d (%s ago)", r.count, age(r.last))
	}
	return strconv.Itoa(int(r.count))
}

// summarizePod computes a Pod's status column as kubectl does. The status comes from the first init container that is
// not done, else from the first app container with a problem, else from the phase.
func summarizePod(p *corev1.Pod) podSummary {
	s := podSummary{status: cmp.Or(p.Status.Reason, string(p.Status.Phase)), total: len(p.Spec.Containers)}
	if c := podstatus.PodCondition(p, corev1.PodScheduled); c.Reason == corev1.PodReasonSchedulingGated {
		s.status = c.Reason
	}
	sidecars := map[string]bool{}
	for i := range p.Spec.InitContainers {
		if c := &p.Spec.InitContainers[i]; podstatus.IsSidecar(c) {
			sidecars[c.Name] = true
			s.total++
		}
	}
	initialized := s.addInitContainers(p, sidecars)
	if initialized || podstatus.PodCondition(p, corev1.PodInitialized).Status == corev1.ConditionTrue {
		s.restarts = s.sidecars
		s.addAppContainers(p)
	}
	if p.DeletionTimestamp != nil && p.Status.Reason == nodeLost {
		s.status = "Unknown"
	} else if p.DeletionTimestamp != nil && !podstatus.PodFinished(p) {
		s.status = "Terminating"
	}
	return s
}

// addInitContainers reports whether all init containers are done. Otherwise it sets s.status from the first unfinished
// init container.
func (s *podSummary) addInitContainers(p *corev1.Pod, sidecars map[string]bool) bool {
	for i := range p.Status.InitContainerStatuses {
		c := &p.Status.InitContainerStatuses[i]
		s.restarts.add(c)
		if sidecars[c.Name] {
			s.sidecars.add(c)
		}
		exit, running := c.State.Terminated, sidecars[c.Name] && c.Started != nil && *c.Started
		switch waiting := c.State.Waiting; {
		case exit != nil && exit.ExitCode == 0:
			continue
		case running && c.Ready:
			s.ready++
			continue
		case running:
			continue
		case exit != nil:
			s.status = "Init:" + exitReason(exit)
		case waiting != nil && waiting.Reason != "" && waiting.Reason != "PodInitializing":
			s.status = "Init:" + waiting.Reason
		default:
			s.status = fmt.Sprintf("Init:%d/%d", i, len(p.Spec.InitContainers))
		}
		return false
	}
	return true
}

func (s *podSummary) addAppContainers(p *corev1.Pod) {
	running, failure := false, ""
	// Backward, so that the first container with a problem sets the status.
	for _, c := range slices.Backward(p.Status.ContainerStatuses) {
		s.restarts.add(&c)
		switch {
		case c.State.Waiting != nil && c.State.Waiting.Reason != "":
			s.status = c.State.Waiting.Reason
		case c.State.Terminated != nil:
			s.status = exitReason(c.State.Terminated)
			if c.State.Terminated.ExitCode != 0 {
				failure = s.status
			}
		case c.Ready && c.State.Running != nil:
			running = true
			s.ready++
		}
	}
	if s.status != "Completed" { // "Completed" describes only one container; others may be running or have failed
		return
	}
	switch {
	case running && podstatus.PodReady(p):
		s.status = string(corev1.PodRunning)
	case failure != "":
		s.status = failure
	case running:
		s.status = "NotReady"
	}
}

func exitReason(t *corev1.ContainerStateTerminated) string {
	switch {
	case t.Reason != "":
		return t.Reason
	case t.Signal != 0:
		return fmt.Sprintf("Signal:%d", t.Signal)
	}
	return fmt.Sprintf("ExitCode:%d", t.ExitCode)
}

func readinessGates(p *corev1.Pod) string {
	met := 0
	for _, gate := range p.Spec.ReadinessGates {
		if podstatus.PodCondition(p, gate.ConditionType).Status == corev1.ConditionTrue {
			met++
		}
	}
	if len(p.Spec.ReadinessGates) == 0 {
		return "<none>"
	}
	return fmt.Sprintf("%d/%d", met, len(p.Spec.ReadinessGates))
}
