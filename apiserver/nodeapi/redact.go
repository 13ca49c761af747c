package nodeapi

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// An agent keeps this many bytes from the end of a log, and from the start of a termination message.
const (
	logTailBytes     = 2048
	messageHeadBytes = 4096
)

// logTailOmitted replaces a log tail that may contain values which the server no longer knows.
const logTailOmitted = "(not shown, because the Pod's Secrets may have changed since it started: see the Pod's log)"

// redactStatus removes secret values from a status that a node has reported. The node cannot do it all, because it does
// not know which fields are encrypted in Git.
func redactStatus(r state.Reader, pod *corev1.Pod, status *corev1.PodStatus) {
	*status = *status.DeepCopy() // The transaction may be retried with the same report.
	redactLogTail(r, pod, status)
	status.Message = conceal.Message(r, status.Message, pod)
	for _, c := range slices.Concat(status.InitContainerStatuses, status.ContainerStatuses) {
		for _, s := range []corev1.ContainerState{c.State, c.LastTerminationState} {
			if s.Waiting != nil {
				s.Waiting.Message = conceal.Message(r, s.Waiting.Message, pod)
			}
			if s.Terminated != nil {
				message, output := containeroutput.SplitMessage(s.Terminated)
				s.Terminated.Message = conceal.Message(r, message+conceal.Output(r, output, pod), pod)
			}
		}
	}
}

// redactEvent returns the message of an Event without the values that are encrypted in its Pod. The node has removed
// those of Secrets.
func redactEvent(r state.Reader, e *corev1.Event, pod *corev1.Pod) string {
	message := e.Message
	title, result := containeroutput.SplitProbeEvent(message)
	isOutput := result != "" && containeroutput.EventWithoutOutput(e.Reason, message) == title
	if isOutput {
		message = title + ": " + conceal.Output(r, result, pod)
	}
	return conceal.Message(r, message, pod)
}

// redactLogTail redacts the values of Secrets in the termination messages of a declared Job's Pod. These messages hold
// the Pod's log tail, and are repeated in an Event, where Secret values must never appear.
func redactLogTail(r state.Reader, pod *corev1.Pod, status *corev1.PodStatus) {
	versionsAtStart, declared := pod.Annotations[tables.SecretsAnnotation]
	if !declared {
		return
	}
	values, versions := tables.SecretsOf(r, pod)
	for _, c := range slices.Concat(status.InitContainerStatuses, status.ContainerStatuses) {
		for _, term := range []*corev1.ContainerStateTerminated{c.State.Terminated, c.LastTerminationState.Terminated} {
			switch {
			case term == nil || term.Message == "":
			case versions != versionsAtStart:
				term.Message = logTailOmitted
			case len(values) > 0:
				term.Message = conceal.Output(r, dropTruncatedLine(term.Message), pod, values...)
			}
		}
	}
}

// dropTruncatedLine drops a line that the agent may have truncated, because a partial Secret value would escape
// redaction.
func dropTruncatedLine(message string) string {
	if len(message) >= messageHeadBytes {
		return message[:strings.LastIndexByte(message, '\n')+1]
	}
	if len(message) >= logTailBytes {
		_, message, _ = strings.Cut(message, "\n")
	}
	return message
}
