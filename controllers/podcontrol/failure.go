package podcontrol

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The end of a log is shown on one line of a terminal or of a commit's check, so it is kept short.
const (
	linesShown = 5
	runesShown = 600
)

// LastFailure names the Job's Pod that failed last, and says how, with its last lines. It returns "" if none failed.
func LastFailure(r state.Reader, job *batchv1.Job) string {
	var last string
	var lastAt time.Time
	for pod := range state.ListBy(r, tables.PodsByOwner, string(job.UID)) {
		if how, at := failureOf(pod); how != "" && (last == "" || at.After(lastAt)) {
			last, lastAt = "Pod "+pod.Name+how, at
		}
	}
	return last
}

// interrupted begins the Failure of a JobResult if the cluster stopped the Job's last Pod. Results are stored, so this
// text must not change.
const interrupted = "it was interrupted: "

// Interruption says why the cluster stopped a Pod, for example because its node was lost. It returns "" if the cluster
// did not.
func Interruption(pod *corev1.Pod) string {
	c := object.PodCondition(pod, corev1.DisruptionTarget)
	if c.Status != corev1.ConditionTrue {
		return ""
	}
	return interrupted + "Pod " + pod.Name + ": " + object.OneLine(cmp.Or(c.Message, c.Reason))
}

// Interrupted reports whether a Job's failure is one that Interruption describes.
func Interrupted(result *object.JobResult) bool {
	return strings.HasPrefix(result.Spec.Failure, interrupted)
}

// failureOf says how and when a Pod failed, as the text that follows its name. how is "" if it has not failed.
func failureOf(pod *corev1.Pod) (how string, at time.Time) {
	if pod.Status.Phase == corev1.PodSucceeded {
		return "", at
	}
	if pod.Status.Phase == corev1.PodFailed && pod.Status.Reason != "" { // evicted, or past its deadline
		return ": " + object.OneLine(cmp.Or(pod.Status.Message, pod.Status.Reason)), pod.CreationTimestamp.Time
	}
	// Sidecars come last: they are killed when the Pod ends, which is not why it failed.
	for _, c := range slices.Concat(pod.Status.ContainerStatuses, withSidecarsLast(pod)) {
		if end := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated); end != nil && end.ExitCode != 0 {
			return describeExit(end), end.FinishedAt.Time
		}
	}
	if pod.Status.Phase == corev1.PodFailed {
		return " failed", pod.CreationTimestamp.Time
	}
	return "", at
}

// withSidecarsLast returns the statuses of a Pod's init containers, those of sidecars last.
func withSidecarsLast(pod *corev1.Pod) []corev1.ContainerStatus {
	var plain, sidecars []corev1.ContainerStatus
	for _, status := range pod.Status.InitContainerStatuses {
		isSidecar := func(c corev1.Container) bool { return c.Name == status.Name && object.Sidecar(&c) }
		if slices.ContainsFunc(pod.Spec.InitContainers, isSidecar) {
			sidecars = append(sidecars, status)
		} else {
			plain = append(plain, status)
		}
	}
	return append(plain, sidecars...)
}

func describeExit(end *corev1.ContainerStateTerminated) string {
	text := fmt.Sprintf(" exited with code %d", end.ExitCode)
	if end.Reason != "" && end.Reason != "Error" { // "Error" says nothing that the code does not
		text += " (" + object.Shorten(end.Reason) + ")"
	}
	if lines := lastLines(end.Message); lines != "" {
		text += ": " + lines
	}
	return text
}

// lastLines returns the end of a termination message on one line.
func lastLines(message string) string {
	var lines []string
	for line := range strings.Lines(message) {
		if line = object.OneLine(line); line != "" {
			lines = append(lines, line)
		}
	}
	text := strings.Join(lines[max(len(lines)-linesShown, 0):], " | ")
	if runes := []rune(text); len(runes) > runesShown {
		return "…" + string(runes[len(runes)-runesShown:])
	}
	return text
}
