package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// backupParts are the checks of backups that succeed. Each is a subject of its own, so that a problem that lasts for
// days does not swallow the alert for the next one.
var backupParts = []struct {
	name  string
	check func(*judge, Ref, *object.Backup) verdict
}{
	{"earlier backups", (*judge).vanishedBackups},
	{"backup size", (*judge).shrunkBackup},
	{"room for the backup", (*judge).oversizedBackup},
	{"backup consistency", (*judge).liveBackup},
	{"scheduled backups", (*judge).forbiddenStop},
}

// BackupSubjects returns the subjects for the backups of a claim: its backupParts, and then the Backup itself.
func BackupSubjects(namespace, claim string) (subjects []Ref) {
	whole := Ref{Kind: kindBackup, Namespace: namespace, Name: claim}
	for _, part := range backupParts {
		subject := whole
		subject.Part = part.name + " of " + namespace + "/" + claim
		subjects = append(subjects, subject)
	}
	return append(subjects, whole)
}

func (j *judge) backupPart(subject Ref) verdict {
	b, ok := j.get(subject).(*object.Backup)
	if !ok || b.Status.Backup.Next == nil { // it is not backed up
		return verdict{}
	}
	i := slices.Index(BackupSubjects(b.Namespace, b.Name), subject)
	return backupParts[i].check(j, subject, b)
}

func (j *judge) vanishedBackups(subject Ref, b *object.Backup) verdict {
	vanished := b.Status.Vanished
	if vanished == nil {
		return verdict{}
	}
	const format = "backups of %s have vanished from the target (%s): find out what has deleted them"
	text := fmt.Sprintf(format, ownerOfBackup(b), object.FirstFew(vanished.IDs))
	return j.untilConfirmed(newAdvisory(subject, reasonBackupsVanished, text, ""), b, vanished.Noticed.Time)
}

func (j *judge) shrunkBackup(subject Ref, b *object.Backup) verdict {
	shrunk, last := b.Status.Shrunk, b.Status.Backup.Snapshot
	if shrunk == nil || last == nil {
		return verdict{}
	}
	const format = `the backup of %s has shrunk from %s to %s. To go back, commit the line "Restore-Volume: %s@%s"`
	before := volumes.FormatBackupSize(shrunk.Before.Bytes, shrunk.Before.DumpBytes)
	after := volumes.FormatBackupSize(last.Bytes, last.DumpBytes)
	text := fmt.Sprintf(format, ownerOfBackup(b), before, after, state.KeyOf(b), shrunk.Before.ID)
	return j.untilConfirmed(newAdvisory(subject, reasonBackupShrunk, text, ""), b, shrunk.Noticed.Time)
}

// untilConfirmed completes a verdict about something that has happened once, and ends it after a period.
func (j *judge) untilConfirmed(v verdict, b *object.Backup, noticed time.Time) verdict {
	v.Since, v.recheckAt = noticed, noticed.Add(object.BackupNoticePeriod)
	if !j.now.Before(v.recheckAt) {
		return verdict{}
	}
	v.Steps[0].Text += ". To accept it, run `" + backupCommand("now", b) + "`"
	v.Steps[0].Command = backupCommand("list", b)
	return v
}

// oversizedBackup checks whether the last backup fits into the volume that a rebuilt cluster would create for it.
func (j *judge) oversizedBackup(subject Ref, b *object.Backup) verdict {
	claim, volume := j.claimOfBackup(b)
	last := b.LastGood()
	if last == nil || volume == nil || !volumes.IsLocal(volume) {
		return verdict{}
	}
	isOpen := volume.Spec.CSI.VolumeAttributes[object.SizeAttribute] == object.OpenSize
	requested := claim.Spec.Resources.Requests.Storage()
	needed := min(last.Bytes, last.DiskBytes) // 0 from an older agent, whose Bytes may be mostly holes
	if isOpen || needed <= requested.Value() {
		return verdict{}
	}
	text := fmt.Sprintf("the backup of %s needs %s to be restored", ownerOfBackup(b), volumes.FormatBytes(needed))
	v := newAdvisory(subject, reasonBackupTooLarge, text, backupCommand("list", b))
	text = "the claim requests only " + requested.String() + ": request more storage"
	v.Steps = append(v.Steps, Step{Ref: RefOf(claim), Text: text})
	return v
}

// liveBackup checks for a backup that was meant to be consistent, and is not.
func (j *judge) liveBackup(subject Ref, b *object.Backup) verdict {
	claim, volume := j.claimOfBackup(b)
	last := b.LastGood()
	if last == nil || volume == nil || last.Consistency != object.ConsistencyLive {
		return verdict{}
	}
	if last.LiveReason == "" && !stopsForBackups(claim) {
		return verdict{}
	}
	text := "the last backup of " + ownerOfBackup(b) + " is Live, which is not safe for a database"
	why := cmp.Or(last.LiveReason, "Pods are stopped only for scheduled backups")
	text = withDetail(text, why)
	if !stopsForBackups(claim) {
		const advice = ". If that cannot change, give the claim the annotation %s or %s"
		text += fmt.Sprintf(advice, object.BackupStopAnnotation, object.BackupBeforeAnnotation)
	}
	return newAdvisory(subject, reasonBackupLive, text, backupCommand("now", b))
}

func stopsForBackups(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Annotations[object.BackupStopAnnotation] == "true"
}

// forbiddenStop checks for a budget that does not let a claim's Pods stop even while all its Pods are Ready.
func (j *judge) forbiddenStop(subject Ref, b *object.Backup) verdict {
	claim, volume := j.claimOfBackup(b)
	if volume == nil || !stopsForBackups(claim) {
		return verdict{}
	}
	j.watch(Ref{Kind: kindBudget, Namespace: b.Namespace})
	j.watch(Ref{Kind: kindClaim, Namespace: b.Namespace, Name: b.Name, Part: partPods})
	for budget := range state.List[*policyv1.PodDisruptionBudget](j.view, b.Namespace) {
		if !j.neverAllows(budget, livePodsOfClaim(j.view, claim)) {
			continue
		}
		text := ownerOfBackup(b) + " cannot be backed up on schedule"
		v := newAdvisory(subject, reasonBackupImpossible, text, describeCommand(RefOf(b)))
		text = fmt.Sprintf("%s never lets its Pods stop: remove the annotation %s, or relax the budget",
			RefOf(budget), object.BackupStopAnnotation)
		v.Steps = append(v.Steps, Step{Ref: RefOf(budget), Text: text})
		return v
	}
	return verdict{}
}

func (j *judge) neverAllows(budget *policyv1.PodDisruptionBudget, pods []*corev1.Pod) bool {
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
		if _, top := tables.Owners(j.view, pod); top != nil { // a StatefulSet creates its Pods one by one
			expected = max(expected, object.KindOf(top).Workload.Rollout(top).Desired)
		}
	}
	return stopped > 0 && max(expected-stopped, 0) < budget.Status.DesiredHealthy
}
