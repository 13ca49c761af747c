package node

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/routing"
	"github.com/mainstay-cluster/mainstay/object"
)

// publish derives the Pod's status from the observed state, and reports it if it has changed.
func (w *worker) publish() {
	o := w.known
	if o.anyUnseen() {
		return // the next look provides the attempt's ID
	}
	s := podStatus(w.desired, o)
	debug := w.sessions.Describe(w.ref.UID, &s)
	w.measure(&s)
	shown := *w.desired.Pod
	shown.Status = s
	w.mu.Lock()
	w.pod = &shown
	w.finished = finished(w.desired, o)
	w.mu.Unlock()
	if w.settle() {
		w.routes.SetLocal(w.ref.UID, localOf(&s))
	}
	if w.leaving() {
		s = unready(w.desired, o)
	}
	if w.desired.Gone || !w.assigned || apiequality.Semantic.DeepEqual(o.Last, s) {
		return
	}
	w.recordBackoff(&o.Last, &s)
	u := urgencyOf(&o.Last, &s)
	o.Last = s
	w.reporter.set(link.PodStatus{PodRef: w.ref, Status: s, Debug: debug}, u)
}

// localOf returns what this node's own routes must know of a Pod. A Pod that has ended no longer owns its address.
func localOf(s *corev1.PodStatus) routing.Local {
	if object.FinalPhase(s.Phase) {
		return routing.Local{}
	}
	return routing.Local{Ready: readyIn(s) == corev1.ConditionTrue, Address: s.PodIP}
}

// leaving reports whether the Pod has ended and is about to free its host ports. Servers reassign the ports as soon as
// they learn that the Pod has ended, so until the ports are free it is only reported as not ready. If freeing the ports
// fails, the end is reported at once.
func (w *worker) leaving() bool {
	return w.delay == 0 && w.mayAct() && next(w.desired, w.known).Verb == endSandbox
}

// recordBackoff records an Event for each container that has begun to back off.
func (w *worker) recordBackoff(before, after *corev1.PodStatus) {
	for c := range containers(w.desired.Pod) {
		s, old := statusOf(after, c.Name), statusOf(before, c.Name)
		if reasonOf(s) == "" || old != nil && reasonOf(old) == reasonOf(s) {
			continue
		}
		switch reasonOf(s) {
		case reasonCrashLoop, reasonRunError:
			message := fmt.Sprintf("Back-off restarting failed container %s in pod %s_%s(%s)",
				c.Name, w.ref.Name, w.ref.Namespace, w.ref.UID)
			w.recorder.warning(w.desired.Pod, c.Name, "BackOff", message)
		case reasonImagePullBackOff:
			w.recorder.normal(w.desired.Pod, c.Name, "BackOff", fmt.Sprintf("Back-off pulling image %q", c.Image))
		}
	}
}

// settle reports whether every running container's readiness probe has answered, and then closes settled.
func (w *worker) settle() bool {
	select {
	case <-w.settled:
		return true
	default:
	}
	for c := range containers(w.desired.Pod) {
		if last := w.known.latest(c.Name); last.alive() && !w.known.healthOf(last).Probed {
			return false
		}
	}
	close(w.settled)
	return true
}

// measure records once how long the Pod took from its arrival until all its containers ran.
func (w *worker) measure(s *corev1.PodStatus) {
	if w.measured || w.adopted {
		return
	}
	for i := range s.ContainerStatuses {
		if s.ContainerStatuses[i].State.Running == nil {
			return
		}
	}
	w.measured = true
	w.metrics.starts.Observe(time.Since(w.known.Start).Seconds())
}
