package health

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// backupGrace is how long a backup may take from when it is due. It may have to wait for the others on its node.
const backupGrace = 6 * time.Hour

// firstBackupGrace is how long the first backup of a volume may take to start.
const firstBackupGrace = 30 * time.Minute

const (
	reasonNoBackup           = "NoBackup"
	reasonBackupImpossible   = "BackupImpossible"
	reasonBackupsVanished    = "BackupsVanished"
	reasonBackupShrunk       = "BackupShrunk"
	reasonBackupTooLarge     = "BackupTooLarge"
	reasonBackupLive         = "BackupLive"
	reasonBackupFailed       = "BackupFailed"
	reasonBackupOverdue      = "BackupOverdue"
	reasonVerificationFailed = "VerificationFailed"
	reasonPruningFailed      = "PruningFailed"
	reasonResticMissing      = "ResticMissing"
)

// AllBackups is the common root of backups that fail together. Only users who may list all Backups see it.
var AllBackups = Ref{Kind: kindBackup, Part: "backups"}

// resticOf returns the subject for a node's ability to make backups.
func resticOf(node string) Ref {
	return Ref{Kind: kindNode, Name: node, Part: "restic on node " + node}
}

// backup checks the backups of one claim, or those of the cluster itself. Their problems make no workload fail.
func (j *judge) backup(b *object.Backup) verdict {
	j.watch(Ref{Kind: kindCluster})
	if tables.Backups(j.view) == nil {
		return verdict{}
	}
	v := judgeRuns(b, j.now)
	if !v.State.IsFailing() {
		overdueAt := v.recheckAt
		v = j.missingBackup(b)
		v.recheckAt = earliest(v.recheckAt, overdueAt)
	}
	if !v.State.IsFailing() {
		return v
	}
	if cause, ok := j.localCause(b); ok {
		v.DependsOn = []Ref{cause}
	} else if v.Reason == reasonBackupFailed && j.commonFailure().includes(b) {
		v.DependsOn = []Ref{AllBackups}
	}
	return v
}

func ownerOfBackup(b *object.Backup) string {
	if b.IsOfCluster() {
		return "the cluster's own state"
	}
	return "claim " + b.Namespace + "/" + b.Name
}

// claimOfBackup returns the claim of a Backup and its volume. volume is nil unless the claim exists and is bound.
func (j *judge) claimOfBackup(b *object.Backup) (claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](j.view, state.KeyOf(b))
	if !ok {
		return nil, nil
	}
	return claim, volumes.BoundVolume(j.view, claim)
}

// missingBackup checks for a claim that has data and no backup, although nothing has failed.
func (j *judge) missingBackup(b *object.Backup) verdict {
	claim, volume := j.claimOfBackup(b)
	if volume == nil || volumes.BackupSkipped(j.view, claim) != "" {
		return verdict{}
	}
	if volumes.DiffersByNode(volume) {
		text := fmt.Sprintf(`%s is never backed up: %s, or give the claim the annotation %s: "false"`,
			ownerOfBackup(b), b.Status.Skipped, object.BackupAnnotation)
		return newAdvisory(RefOf(b), reasonBackupImpossible, text, describeCommand(RefOf(b)))
	}
	next := b.Status.Backup.Next
	if b.LastGood() != nil || b.Status.Skipped != "" || next == nil {
		return verdict{}
	}
	j.watch(Ref{Kind: kindClaim, Namespace: b.Namespace, Name: b.Name, Part: partTasks})
	if tables.BackupTask(j.view, state.KeyOf(b)) != nil && j.past.reason() != reasonNoBackup {
		return verdict{} // a large volume takes hours
	}
	since := latest(volumes.BoundSince(claim, volume), b.CreationTimestamp.Time)
	if !next.After(j.now) {
		since = latest(since, next.Time)
	}
	if deadline := since.Add(firstBackupGrace); j.now.Before(deadline) && j.past.reason() != reasonNoBackup {
		return verdict{recheckAt: deadline}
	}
	text := ownerOfBackup(b) + " has no backup, so all its data would be lost with its volume"
	return newAdvisory(RefOf(b), reasonNoBackup, text, backupCommand("now", b))
}

func backupCommand(verb string, b *object.Backup) string {
	if b.IsOfCluster() {
		return "mainstay backup " + verb + " cluster"
	}
	return "mainstay backup " + verb + " " + b.Namespace + "/" + b.Name
}

func judgeRuns(b *object.Backup, now time.Time) verdict {
	of := ownerOfBackup(b)
	failed := func(reason, text, detail string, since *metav1.Time) verdict {
		v := newAdvisory(RefOf(b), reason, withDetail(text, detail), describeCommand(RefOf(b)))
		if since != nil {
			v.Since = since.Time
		}
		return v
	}
	var v verdict
	var deadline time.Time
	if next := b.Status.Backup.Next; next != nil {
		deadline = next.Add(backupGrace)
	}
	switch s := &b.Status; {
	case s.Backup.Error != "":
		return failed(reasonBackupFailed, of+" cannot be backed up", s.Backup.Error, s.Backup.ErrorSince)
	case !deadline.IsZero() && !now.Before(deadline):
		text := fmt.Sprintf("the backup of %s is more than %.0f hours late", of, backupGrace.Hours())
		return failed(reasonBackupOverdue, text, "", &metav1.Time{Time: deadline})
	case s.Verify.Error != "":
		v = failed(reasonVerificationFailed, "the backup of "+of+" cannot be read back", s.Verify.Error,
			s.Verify.ErrorSince)
	case s.Prune.Error != "":
		v = failed(reasonPruningFailed, "old backups of "+of+" cannot be pruned", s.Prune.Error, s.Prune.ErrorSince)
	}
	v.recheckAt = deadline
	return v
}

// localCause returns the claim or the node that keeps a backup from being made, whatever the target does.
func (j *judge) localCause(b *object.Backup) (cause Ref, ok bool) {
	claim, volume := j.claimOfBackup(b)
	if volume == nil {
		return Ref{}, false
	}
	switch node := j.nodeNamed(object.VolumeNode(volume)); {
	case volumes.IsMissing(volume):
		return RefOf(claim), true
	case node == nil:
	case !object.NodeReady(node):
		return RefOf(node), true
	case resticRemedy(node) != "":
		return resticOf(node.Name), true
	}
	return Ref{}, false
}

// restic checks whether a Ready node can back up its volumes.
func (j *judge) restic(subject Ref) verdict {
	node, ok := j.get(subject).(*corev1.Node)
	if !ok || !object.NodeReady(node) || resticRemedy(node) == "" {
		return verdict{}
	}
	j.watch(Ref{Kind: kindCluster})
	if tables.Backups(j.view) == nil {
		return verdict{}
	}
	j.watch(Ref{Kind: kindBackup})
	for b := range state.List[*object.Backup](j.view, "") {
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](j.view, state.KeyOf(b))
		if !ok || b.Status.Backup.Next == nil {
			continue
		}
		if volume := volumes.BoundVolume(j.view, claim); volume != nil && object.VolumeNode(volume) == node.Name {
			text := "node " + node.Name + " cannot back up its volumes: " + resticRemedy(node)
			return newAdvisory(subject, reasonResticMissing, text, "mainstay get backups -A")
		}
	}
	return verdict{}
}

// resticRemedy says what a node needs to make backups, or returns "".
func resticRemedy(node *corev1.Node) string {
	switch {
	case !object.HasFeature(node, object.FeatureVolumeTasks):
		return "upgrade its agent"
	case !object.HasFeature(node, object.FeatureRestic):
		return "install restic there"
	}
	return ""
}
