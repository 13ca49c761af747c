package previews

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/controllers/revision"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

const (
	// failureDelay is how long a problem must last. A service may crash once while its database starts.
	failureDelay = 15 * time.Second
	// repairTime is how long a commit may take to end a problem that is older.
	repairTime = 2 * time.Minute
	// A container keeps crashing from maxRestarts on, until it has run for stableTime.
	maxRestarts = 3
	stableTime  = time.Minute

	maxLogLines   = 20
	maxLogLineLen = 200
	minSecretLen  = 6 // a shorter value would hide ordinary words
)

// observe records whether each deployed commit runs.
func (r *runner) observe(ctx context.Context) error {
	checks := r.Health.Recent()
	return r.editAll(ctx, func(tx *state.Txn, all []object.Preview) []object.Preview {
		for i := range all {
			p := &all[i]
			if p.Deployed == nil || p.Inputs == "" || p.Phase == object.PreviewRefused {
				continue
			}
			// A phase keeps its first message, because each change edits a comment.
			phase, message := phaseOf(tx, checks, p, time.Now())
			if phase != p.Phase && phase != object.PreviewStarting {
				p.Phase, p.Message = phase, rest.Truncate(withoutSecrets(tx, p.Namespace, message), maxMessageLen)
			}
		}
		return all
	})
}

func phaseOf(r state.Reader, checks *health.Checks, p *object.Preview, now time.Time) (object.PreviewPhase, string) {
	if b := failedBuild(r, p); b != nil {
		return object.PreviewFailed, strings.ReplaceAll(builds.Describe(b), p.Namespace+"/", "")
	}
	if len(builds.Awaited(r, p.Namespace)) > 0 {
		return object.PreviewStarting, ""
	}
	phase := object.PreviewRunning
	for _, fact := range revision.PendingIn(r, p.Namespace, now) {
		if fact.State == verdict.Broken || fact.State == verdict.Stalled {
			return object.PreviewFailed, fact.Text()
		}
		phase = object.PreviewStarting
	}
	if name := crashingService(r, p, phase == object.PreviewRunning, now); name != "" {
		return object.PreviewFailed, "service " + name + " keeps crashing"
	}
	report := checks.ReportWithPreviews(func(ref health.Ref) bool { return ref.Namespace == p.Namespace })
	for _, f := range report.Findings {
		if f.Advisory || f.State == health.Suspended {
			continue
		}
		isOwn := !f.Since.Before(p.Deployed.At.Time) || now.Sub(p.Deployed.At.Time) > repairTime
		if f.State.IsFailing() && isOwn && now.Sub(f.Since) > failureDelay {
			return object.PreviewFailed, f.Cause
		}
		phase = object.PreviewStarting
	}
	return phase, ""
}

// crashingService returns a service that keeps crashing, even if it is Ready between its crashes, or "". During a
// rollout, the Pods of earlier commits do not count.
func crashingService(r state.Reader, p *object.Preview, isRolledOut bool, now time.Time) string {
	for pod := range state.List[*corev1.Pod](r, p.Namespace) {
		if !podcontrol.Active(pod) || !isRolledOut && pod.CreationTimestamp.Before(&p.Deployed.At) {
			continue
		}
		for _, status := range pod.Status.ContainerStatuses {
			running := status.State.Running
			isStable := running != nil && now.Sub(running.StartedAt.Time) > stableTime
			if status.RestartCount >= maxRestarts && !isStable {
				return status.Name
			}
		}
	}
	return ""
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
