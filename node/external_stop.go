package node

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// reasonStoppedExternally is the reason of the Event for a `docker stop` or `docker kill` that the agent undoes.
const reasonStoppedExternally = "StoppedExternally"

// trackStops remembers the instances that an action stops, and reports one that the action starts again after somebody
// else has stopped it. The engine does not say who has sent a signal.
func (w *podWorker) trackStops(pod *corev1.Pod, a action) {
	o := w.observed
	switch a.Verb {
	case killContainer, killPod, createSandbox:
		for name := range o.Instances {
			last := o.latest(name)
			if last.alive() && !last.Signaled && (a.Verb != killContainer || a.ID == last.ID) {
				o.container(name).ExplainedStop = last.key()
			}
		}
	case startContainer:
		last, state := o.latest(a.Container), o.container(a.Container)
		if last == nil || last.State != runtime.Exited || !last.Signaled || state.ExplainedStop == last.key() {
			return
		}
		state.ExplainedStop = last.key()
		message := wording.For(pod).Text(wording.StoppedExternally, a.Container)
		w.recorder.Warning(pod, a.Container, reasonStoppedExternally, message)
	}
}
