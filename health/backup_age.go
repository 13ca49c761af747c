package health

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// A backup may take until the next one is due, within these limits. It may have to wait for others on its node.
	minBackupGrace = 10 * time.Minute
	maxBackupGrace = 6 * time.Hour
	// verifyGrace is how long it may take to read a backup back.
	verifyGrace = 24 * time.Hour
	// maxExpiredCopies is what a database that writes every minute leaves in two weeks. Each slows down all later ones.
	maxExpiredCopies = 20_000
)

// promise is work on a claim's backups that must have succeeded by a deadline. A missed deadline is a finding whatever
// the cause, so that work which hangs, or never starts, counts like work that fails.
type promise struct {
	deadline  time.Time // zero if nothing is due
	hasFailed bool      // the grace is for work that is still running, so a failure ends it
	reason    string
	text      string
}

// judgePromises reports the first promise whose deadline has passed.
func judgePromises(subject Ref, b *object.Backup, promises []promise, now time.Time) (v verdict) {
	var recheckAt time.Time
	for _, p := range promises {
		isLate := !p.deadline.IsZero() && !now.Before(p.deadline)
		if !isLate && !p.hasFailed {
			recheckAt = times.Sooner(recheckAt, p.deadline)
			continue
		}
		v = newAdvisory(subject, p.reason, p.text, describeCommand(RefOf(b)))
		v.Since = p.deadline
		break
	}
	v.recheckAt = recheckAt
	return v
}

// scheduledPromises returns what the schedules of a Backup promise. of names its owner.
func scheduledPromises(b *object.Backup, of string) []promise {
	s := &b.Status
	grace := maxBackupGrace
	if s.IntervalSeconds > 0 {
		grace = min(max(time.Duration(s.IntervalSeconds)*time.Second, minBackupGrace), maxBackupGrace)
	}
	return []promise{
		failed(&s.Backup, reasonBackupFailed, of+" cannot be backed up"),
		overdue(s.Backup.Next, grace, reasonBackupOverdue, "the backup of "+of),
		failed(&s.Verify, reasonVerificationFailed, "the backup of "+of+" cannot be read back"),
		overdue(s.Verify.Next, verifyGrace, reasonVerificationFailed, "the verification of the backup of "+of),
		failed(&s.Prune, reasonPruningFailed, "old backups of "+of+" cannot be pruned"),
	}
}

func overdue(due *metav1.Time, grace time.Duration, reason, what string) promise {
	text := fmt.Sprintf("%s is more than %s late", what, formatGrace(grace))
	return promise{deadline: after(due, grace), reason: reason, text: text}
}

func failed(runs *object.BackupRuns, reason, text string) promise {
	if runs.Error == "" {
		return promise{}
	}
	return promise{
		deadline:  after(runs.ErrorSince, 0),
		hasFailed: true,
		reason:    reason,
		text:      withDetail(text, runs.Error),
	}
}

// after returns zero if due is nil.
func after(due *metav1.Time, grace time.Duration) time.Time {
	if due == nil {
		return time.Time{}
	}
	return due.Add(grace)
}

func formatGrace(grace time.Duration) string {
	if grace%time.Hour == 0 {
		return display.Plural(int(grace.Hours()), "hour")
	}
	return display.Plural(int(grace.Minutes()), "minute")
}

// walPromise returns what the copies of a database's WAL promise.
func walPromise(b *object.Backup, of string) promise {
	s := &b.Status.WAL
	due := cmp.Or(s.DueSince, s.ErrorSince) // older servers record only the latter
	text := withDetail(of+" is not being backed up every minute", whyWALIsBehind(b))
	return promise{deadline: after(due, object.MaxWALAge), reason: reasonBackupFailed, text: text}
}

func whyWALIsBehind(b *object.Backup) string {
	s := &b.Status
	switch {
	case s.WAL.Error != "" || s.WAL.Skipped != "":
		return cmp.Or(s.WAL.Error, s.WAL.Skipped)
	case s.Backup.LastSuccess == nil:
		return "that needs the first backup of its volume"
	case s.Requests.Made > s.Requests.Finished, b.CopiedUntil().IsZero():
		return "that needs a new backup of one instant"
	}
	return "its node has reported no copy of the WAL that continues a backup"
}

// judgeWALCopies checks whether a database could be restored to the last few minutes.
func judgeWALCopies(in *inputs, subject Ref, b *object.Backup) verdict {
	claim, volume := claimOfBackup(in.view, b)
	if volume == nil {
		return verdict{}
	}
	v := judgePromises(subject, b, []promise{walPromise(b, ownerOfBackup(in, b))}, in.now)
	if !v.State.IsFailing() {
		return v
	}
	if last := b.LastGood(); last != nil {
		v.Steps[0].Text += ". A restore would lose the writes after " + last.DataTime().UTC().Format(time.RFC3339)
	}
	cause, isLocal := localCause(in, b)
	switch {
	case isLocal:
		v.DependsOn = []Ref{cause}
	case in.checkOf(RefOf(b)).Reason == reasonBackupFailed && b.Status.WAL.Skipped == "":
		v.DependsOn = []Ref{RefOf(b)}
	case b.Status.WAL.Error == "":
		v.Steps[0].Text += wording.For(claim).Sprintf(". If scheduled backups are enough, %s", wording.SkipWAL)
	}
	return v
}

// judgeWALPruning checks for copies of a WAL that pile up, as they do on an append-only target.
func judgeWALPruning(in *inputs, subject Ref, b *object.Backup) verdict {
	s := &b.Status.WAL
	copies := "old copies of the WAL of " + ownerOfBackup(in, b)
	switch {
	case s.DueSince == nil: // none are added
	case s.PruneError != "":
		text := withDetail(copies+" cannot be pruned", s.PruneError)
		return newAdvisory(subject, reasonPruningFailed, text, describeCommand(RefOf(b)))
	case s.Expired > maxExpiredCopies:
		const format = "over %d %s slow down the new ones: allow pruning, or prune them by hand as the manual says " +
			"under \"Append-only targets\""
		text := fmt.Sprintf(format, maxExpiredCopies, copies)
		return newAdvisory(subject, reasonPruningFailed, text, describeCommand(RefOf(b)))
	}
	return verdict{}
}

// BackupProblem says which promise of a Backup is broken. It returns "" if none is.
func BackupProblem(b *object.Backup, now time.Time) string {
	owner := "claim " + state.KeyOf(b).String()
	if b.IsOfCluster() {
		owner = clusterState
	}
	promises := append(scheduledPromises(b, owner), walPromise(b, owner))
	if v := judgePromises(RefOf(b), b, promises, now); v.State.IsFailing() {
		return v.Steps[0].Text
	}
	return ""
}
