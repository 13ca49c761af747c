package node

import (
	"time"

	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// checkAdmission records in AdmissionBlocked whether the Pod must wait before it starts. A Pod that already has a
// sandbox or a container on the engine never waits.
func (w *podWorker) checkAdmission() {
	o := w.observed
	previous := o.AdmissionBlocked
	o.AdmissionBlocked = ""
	if w.observed.Adopted || o.Sandbox.ID != "" || o.anyInstance() || podFinished(w.desired, o) {
		return
	}
	pod := w.desired.Pod
	switch reason, message := w.hooks.admit(pod); {
	case w.shuttingDown.Load():
		const format = "The node is shutting down. The %s will start after the next boot."
		o.AdmissionBlocked = wording.For(pod).Sprintf(format, wording.Pod)
	case message != "":
		o.AdmissionBlocked = message
		if message != previous {
			w.recorder.Warning(pod, "", reason, message)
		}
	case !w.desired.terminating():
		w.checkHostPorts()
		return
	}
	o.RejectAt = time.Time{}
}
