package api

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// An agent keeps this many bytes of the end of a log, and of the beginning of a termination message.
const (
	logTail     = 2048
	messageHead = 4096
)

// withheld replaces last lines that may contain values which the server no longer knows.
const withheld = "(not shown, because the Pod's Secrets may have changed since it started: see its log)"

// concealLastLines hides the values of Secrets in the termination messages of a declared Job's Pod. These hold the end
// of its log, and are repeated in the revision and in the commit's check (P11).
func concealLastLines(r state.Reader, pod *corev1.Pod, status *corev1.PodStatus) {
	started, declared := pod.Annotations[tables.SecretsAnnotation]
	if !declared {
		return
	}
	values, versions := tables.SecretsOf(r, pod)
	*status = *status.DeepCopy() // The transaction may be retried with the same report.
	for _, c := range slices.Concat(status.InitContainerStatuses, status.ContainerStatuses) {
		for _, end := range []*corev1.ContainerStateTerminated{c.State.Terminated, c.LastTerminationState.Terminated} {
			switch {
			case end == nil || end.Message == "":
			case versions != started:
				end.Message = withheld
			case len(values) > 0:
				end.Message = object.ConcealSecrets(wholeLines(end.Message), values)
			}
		}
	}
}

// wholeLines drops a line that the agent may have cut, since part of a value would not be recognised.
func wholeLines(message string) string {
	if len(message) >= messageHead {
		return message[:strings.LastIndexByte(message, '\n')+1]
	}
	if len(message) >= logTail {
		_, message, _ = strings.Cut(message, "\n")
	}
	return message
}
