package health

import (
	"cmp"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/cluster/wal"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// backupRule returns the rule for a check of backups that succeed. Each has a subject of its own, so that a problem
// that lasts for days does not swallow the alert for the next one.
func backupRule(part string, check func(*inputs, Ref, *object.Backup) verdict) rule {
	subjectOf := func(backup Ref) Ref {
		backup.Part = part + " of " + backup.Namespace + "/" + backup.Name
		return backup
	}
	return partRule(subjectOf, func(in *inputs, subject Ref, b *object.Backup) verdict {
		if b.Status.Backup.Next == nil { // it is not backed up
			return verdict{}
		}
		return check(in, subject, b)
	})
}

// BackupSubjects returns the subjects for the backups of a claim. The Backup itself is last.
func BackupSubjects(namespace, claim string) (subjects []Ref) {
	for _, r := range rulesByKind[kindBackup] {
		if subject := r.subjectOf(Ref{Kind: kindBackup, Namespace: namespace, Name: claim}); subject != AllBackups {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

func judgeVanishedBackups(in *inputs, subject Ref, b *object.Backup) verdict {
	vanished := b.Status.Vanished
	if vanished == nil {
		return verdict{}
	}
	const format = "backups of %s have vanished from the target (%s): find out what has deleted them"
	text := fmt.Sprintf(format, ownerOfBackup(in, b), display.FirstFew(vanished.IDs))
	return untilConfirmed(in.now, newAdvisory(subject, reasonBackupsVanished, text, ""), b, vanished.Noticed.Time)
}

func judgeShrunkBackup(in *inputs, subject Ref, b *object.Backup) verdict {
	shrunk, last := b.Status.Shrunk, b.Status.Backup.Snapshot
	if shrunk == nil || last == nil {
		return verdict{}
	}
	const format = `the backup of %s has shrunk from %s to %s. To go back, commit the line %q`
	line := trailerLine(in.view, trailer.RestoreVolume, state.KeyOf(b).String()+"@"+shrunk.Before.ID)
	before := volumes.FormatBackupSize(shrunk.Before.Bytes, shrunk.Before.DumpBytes)
	after := volumes.FormatBackupSize(last.Bytes, last.DumpBytes)
	text := fmt.Sprintf(format, ownerOfBackup(in, b), before, after, line)
	return untilConfirmed(in.now, newAdvisory(subject, reasonBackupShrunk, text, ""), b, shrunk.Noticed.Time)
}

// untilConfirmed completes a verdict about something that has happened once, and ends it after a period.
func untilConfirmed(now time.Time, v verdict, b *object.Backup, noticed time.Time) verdict {
	v.Since, v.recheckAt = noticed, noticed.Add(object.BackupNoticePeriod)
	if !now.Before(v.recheckAt) {
		return verdict{}
	}
	v.Steps[0].Text += ". To accept it, run `" + backupCommand("now", b) + "`"
	v.Steps[0].Command = backupCommand("list", b)
	return v
}

// judgeOversizedBackup checks whether the last backup fits into the volume that a rebuilt cluster would create for it.
func judgeOversizedBackup(in *inputs, subject Ref, b *object.Backup) verdict {
	claim, volume := claimOfBackup(in.view, b)
	last := b.LastGood()
	if last == nil || volume == nil || !volumes.IsLocal(volume) {
		return verdict{}
	}
	isOpen := volume.Spec.CSI.VolumeAttributes[dockeropts.SizeAttribute] == dockeropts.OpenSize
	requested := claim.Spec.Resources.Requests.Storage()
	needed := min(last.Bytes, last.DiskBytes) // 0 from an older agent, whose Bytes may be mostly holes
	if isOpen || needed <= requested.Value() {
		return verdict{}
	}
	text := fmt.Sprintf("the backup of %s needs %s to be restored", ownerOfBackup(in, b), volumes.FormatBytes(needed))
	v := newAdvisory(subject, reasonBackupTooLarge, text, backupCommand("list", b))
	text = wording.For(claim).Sprintf("the %s requests only %s: request more storage", wording.Claim, requested)
	v.Steps = append(v.Steps, Step{Ref: RefOf(claim), Text: text})
	return v
}

// judgeLiveBackup checks for a backup that was meant to be consistent, and is not.
func judgeLiveBackup(in *inputs, subject Ref, b *object.Backup) verdict {
	claim, volume := claimOfBackup(in.view, b)
	last := b.LastGood()
	if last == nil || volume == nil || last.Consistency != object.ConsistencyLive {
		return verdict{}
	}
	if last.LiveReason == "" && !stopsForBackups(claim) {
		return verdict{}
	}
	text := "the last backup of " + ownerOfBackup(in, b) + " is Live, which is not safe for a database"
	reader := wording.For(claim)
	why := cmp.Or(last.LiveReason, reader.Sprintf("%s are stopped only for scheduled backups", wording.Pods))
	text = withDetail(text, why)
	if !stopsForBackups(claim) {
		text += reader.Sprintf(". If that cannot change, %s", wording.QuietBackups)
	}
	return newAdvisory(subject, reasonBackupLive, text, backupCommand("now", b))
}

// judgeWALGaps checks for a database that often removes its WAL before the node has copied it.
func judgeWALGaps(in *inputs, subject Ref, b *object.Backup) verdict {
	until := wal.GapsAreFrequentUntil(&b.Status.WAL)
	if !in.now.Before(until) || b.Status.WAL.Skipped != "" {
		return verdict{}
	}
	text := "PostgreSQL often removes the WAL of " + ownerOfBackup(in, b) + " before it is backed up: " +
		"raise wal_keep_size, as in `postgres -c wal_keep_size=4GB`"
	v := newAdvisory(subject, reasonWALGaps, text, backupCommand("list", b))
	v.recheckAt = until
	return v
}

func stopsForBackups(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Annotations[object.BackupStopAnnotation] == "true"
}

// judgeForbiddenStop checks for a budget that does not let a claim's Pods stop even while all its Pods are Ready.
func judgeForbiddenStop(in *inputs, subject Ref, b *object.Backup) verdict {
	claim, volume := claimOfBackup(in.view, b)
	if volume == nil || !stopsForBackups(claim) {
		return verdict{}
	}
	in.watch(Ref{Kind: kindBudget, Namespace: b.Namespace})
	in.watch(Ref{Kind: kindClaim, Namespace: b.Namespace, Name: b.Name, Part: partPods})
	for budget := range state.List[*policyv1.PodDisruptionBudget](in.view, b.Namespace) {
		if !neverAllows(in.view, budget, livePodsOfClaim(in.view, claim)) {
			continue
		}
		text := ownerOfBackup(in, b) + " cannot be backed up on schedule"
		v := newAdvisory(subject, reasonBackupImpossible, text, describeCommand(RefOf(b)))
		text = wording.For(claim).Sprintf("%s never lets its %s stop: %s, or relax the budget",
			RefOf(budget), wording.Pods, wording.NoBackupStops)
		v.Steps = append(v.Steps, Step{Ref: RefOf(budget), Text: text})
		return v
	}
	return verdict{}
}

func neverAllows(view state.Reader, budget *policyv1.PodDisruptionBudget, pods []*corev1.Pod) bool {
	selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector)
	if err != nil {
		return false
	}
	stopped, expected := int32(0), budget.Status.ExpectedPods
	for _, pod := range pods {
		if !selector.Matches(labels.Set(pod.Labels)) {
			continue
		}
		stopped++
		if _, top := tables.Owners(view, pod); top != nil { // a StatefulSet creates its Pods one by one
			expected = max(expected, object.KindOf(top).Workload.Rollout(top).Desired)
		}
	}
	return stopped > 0 && max(expected-stopped, 0) < budget.Status.DesiredHealthy
}
