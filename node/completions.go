package node

import (
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// recordCompletions adds the containers that stay exited to the checkpoint. It marks the one-shots that have completed,
// because after a reboot the engine cannot tell them from those that the shutdown has stopped.
func (w *podWorker) recordCompletions() {
	d, o := w.desired, w.observed
	for c := range containers(d.Pod) {
		last := o.latest(c.Name)
		if last == nil || o.ShuttingDown {
			continue
		}
		hasCompleted := last.ExitCode == 0 && o.exitedByItself(last) && dockeropts.IsOneShot(d.Pod, c.Name)
		if hasCompleted && !slices.Contains(o.Completed, last.key()) {
			o.Completed = append(slices.Clip(o.Completed), last.key())
			w.checkpoint.RecordCompleted(w.ref.UID, o.Completed)
		}
		if staysExited(d, o, last) {
			w.checkpoint.RecordCompletion(w.ref.UID, completionOf(last))
		} else {
			w.checkpoint.ForgetCompletion(w.ref.UID, c.Name)
		}
	}
}

func completionOf(inst *containerInstance) checkpoint.Completion {
	return checkpoint.Completion{
		Name:     inst.Name,
		Key:      inst.key(),
		Attempt:  inst.Attempt,
		ImageID:  inst.ImageID,
		Digest:   inst.Digest,
		Volumes:  inst.VolumePaths,
		Created:  inst.Created,
		Started:  inst.Started,
		Finished: inst.Finished,

		ExitCode:  inst.ExitCode,
		OOMKilled: inst.OOMKilled,
		Retries:   inst.Retries,
	}
}

// restoreCompletions adds the recorded instances as lost ones. The first relist replaces those that still exist.
func (w *podWorker) restoreCompletions() {
	pod, o := w.desired.Pod, w.observed
	o.Completed = w.checkpoint.CompletedIn(w.ref.UID)
	completions := w.checkpoint.CompletionsIn(w.ref.UID)
	if len(completions) == 0 {
		completions = completionsFromKeys(pod, o.Completed)
	}
	for _, done := range completions {
		inst := containerInstance{Lost: true, ObservedAt: time.Now()}
		inst.ID, _, inst.Restarted = strings.Cut(done.Key, "/")
		inst.Name, inst.Attempt = done.Name, done.Attempt
		inst.ImageID, inst.Digest = done.ImageID, done.Digest
		inst.Started, inst.Finished = done.Started, done.Finished
		inst.Created, inst.Retries = done.Created, done.Retries
		inst.ExitCode, inst.OOMKilled = done.ExitCode, done.OOMKilled
		inst.State, inst.VolumePaths = runtime.Exited, done.Volumes
		o.Instances[done.Name] = []containerInstance{inst}
	}
}

// completionsFromKeys reads the checkpoint of an earlier release, which has only keys. They do not name their
// container, so that must be the Pod's only one-shot.
func completionsFromKeys(pod *corev1.Pod, keys []string) (found []checkpoint.Completion) {
	for c := range containers(pod) {
		if len(keys) > 0 && dockeropts.IsOneShot(pod, c.Name) {
			done := checkpoint.Completion{Name: c.Name, Key: keys[len(keys)-1]}
			_, attempt, _ := strings.Cut(done.Key, "/")
			done.Attempt, _ = strconv.Atoi(attempt)
			found = append(found, done)
		}
	}
	if len(found) > 1 {
		return nil
	}
	return found
}
