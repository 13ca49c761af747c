package previews

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/controllers/revision"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

const (
	maxLogLines   = 20
	maxLogLineLen = 200
	minSecretLen  = 6 // a shorter value would hide ordinary words
)

// observe records the verdict on each deployed commit.
func (r *runner) observe(ctx context.Context) error {
	return r.editAll(ctx, func(tx *state.Txn, all []object.Preview) []object.Preview {
		for i := range all {
			p := &all[i]
			if p.Deployed == nil || p.Inputs == "" || p.Phase == object.PreviewRefused {
				continue
			}
			outcome, failure := revision.JudgeNamespace(tx, p.Namespace, p.Head, p.Deployed.At, time.Now())
			switch {
			case outcome == verdict.Converged:
				p.Phase, p.Message = object.PreviewRunning, ""
			case outcome == verdict.Failed && p.Phase != object.PreviewFailed: // each new message would edit a comment
				p.Phase = object.PreviewFailed
				p.Message = rest.Truncate(withoutSecrets(tx, p.Namespace, failure), maxMessageLen)
			}
		}
		return all
	})
}

func failedBuild(r state.Reader, p *object.Preview) *object.Build {
	for _, w := range builds.Awaited(r, p.Namespace) {
		if b := w.Build; b != nil && b.Status.Phase == object.BuildFailed && b.Spec.Commit == p.Head {
			return b
		}
	}
	return nil
}

// LogOf returns the last lines of the build or the container that a preview has failed with, without its secrets.
func LogOf(r state.Reader, p *object.Preview) (lines []string) {
	if p.Phase != object.PreviewFailed {
		return nil
	}
	text := lastCrash(r, p).Message
	if b := failedBuild(r, p); b != nil && builds.HasOutput(b) {
		text = b.Status.Failure.Output
	}
	for line := range strings.Lines(withoutSecrets(r, p.Namespace, strings.TrimSpace(text))) {
		lines = append(lines, rest.Truncate(strings.TrimRight(line, "\r\n"), maxLogLineLen))
	}
	return lines[max(0, len(lines)-maxLogLines):]
}

// lastCrash returns the zero value if no container has failed since the last push.
func lastCrash(r state.Reader, p *object.Preview) *corev1.ContainerStateTerminated {
	last := &corev1.ContainerStateTerminated{FinishedAt: p.PushedAt}
	for pod := range state.List[*corev1.Pod](r, p.Namespace) {
		for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			exit := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
			if exit != nil && exit.ExitCode != 0 && !exit.FinishedAt.Before(&last.FinishedAt) {
				last = exit
			}
		}
	}
	return last
}

// withoutSecrets hides the values of a namespace's Secrets, because Git hosts send comments by email.
func withoutSecrets(r state.Reader, namespace, text string) string {
	var values []string
	for secret := range state.List[*corev1.Secret](r, namespace) {
		for key, value := range secret.Data {
			if secret.Type != corev1.SecretTypeBasicAuth || key != corev1.BasicAuthUsernameKey {
				values = append(values, strings.Split(string(value), "\n")...)
			}
		}
	}
	host := namespace + "." + tables.Cluster(r).Spec.Previews.Of(namespace).WithDefaults().Domain
	slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) })
	for _, value := range values {
		if len(value) >= minSecretLen && !strings.Contains(host, value) {
			text = strings.ReplaceAll(text, value, redact.Hidden)
		}
	}
	return redact.Passwords(text)
}
