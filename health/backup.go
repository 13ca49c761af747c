package health

import (
	"cmp"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// firstBackupGrace is how long a volume may have no backup at all.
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
	reasonWALGaps            = "WALGaps"
	reasonResticMissing      = "ResticMissing"
)

// AllBackups is the common root of backups that fail together. Only users who may list all Backups see it.
var AllBackups = Ref{Kind: kindBackup, Part: "backups"}

// resticOf returns the subject for a node's ability to make backups.
func resticOf(node Ref) Ref {
	node.Part = "restic on node " + node.Name
	return node
}

// judgeBackup checks the backups of one claim, or those of the cluster itself. Their problems make no workload fail.
func judgeBackup(in *inputs, b *object.Backup) verdict {
	in.watch(Ref{Kind: kindCluster})
	if tables.Backups(in.view) == nil {
		return verdict{}
	}
	v := judgePromises(RefOf(b), b, scheduledPromises(b, ownerOfBackup(in, b)), in.now)
	if !v.State.IsFailing() {
		overdueAt := v.recheckAt
		v = missingBackup(in, b)
		v.recheckAt = times.Sooner(v.recheckAt, overdueAt)
	}
	if !v.State.IsFailing() {
		return v
	}
	if cause, ok := localCause(in, b); ok {
		v.DependsOn = []Ref{cause}
	} else if v.Reason == reasonBackupFailed && commonBackupFailure(in).includes(b) {
		v.DependsOn = []Ref{AllBackups}
	}
	return v
}

const clusterState = "the cluster's own state"

func ownerOfBackup(in *inputs, b *object.Backup) string {
	if b.IsOfCluster() {
		return clusterState
	}
	return tables.Name(in.view, kindClaim, state.KeyOf(b)).String()
}

// claimOfBackup returns the claim of a Backup and its volume, which is nil unless the claim exists and is bound.
func claimOfBackup(view state.Reader, b *object.Backup) (*corev1.PersistentVolumeClaim, *corev1.PersistentVolume) {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](view, state.KeyOf(b))
	if !ok {
		return nil, nil
	}
	return claim, volumes.BoundVolume(view, claim)
}

// missingBackup checks for a claim that has data and no backup, although nothing has failed.
func missingBackup(in *inputs, b *object.Backup) verdict {
	claim, volume := claimOfBackup(in.view, b)
	if volume == nil || volumes.BackupSkipped(in.view, claim) != "" {
		return verdict{}
	}
	if volumes.DiffersByNode(volume) {
		text := wording.For(claim).Sprintf("%s is never backed up: %s, or %s",
			ownerOfBackup(in, b), b.Status.Skipped, wording.SkipBackups)
		return newAdvisory(RefOf(b), reasonBackupImpossible, text, describeCommand(RefOf(b)))
	}
	next := b.Status.Backup.Next
	if b.LastGood() != nil || b.Status.Skipped != "" || next == nil {
		return verdict{}
	}
	since := times.Later(volumes.BoundSince(claim, volume), b.CreationTimestamp.Time)
	if !next.After(in.now) {
		since = times.Later(since, next.Time)
	}
	if deadline := since.Add(firstBackupGrace); in.now.Before(deadline) && in.past.reason() != reasonNoBackup {
		return verdict{recheckAt: deadline}
	}
	text := ownerOfBackup(in, b) + " has no backup, so all its data would be lost with its volume"
	return newAdvisory(RefOf(b), reasonNoBackup, text, backupCommand("now", b))
}

func backupCommand(verb string, b *object.Backup) string {
	if b.IsOfCluster() {
		return "mainstay backup " + verb + " cluster"
	}
	return "mainstay backup " + verb + " " + b.Namespace + "/" + b.Name
}

// localCause returns the claim or the node that keeps a backup from being made, whatever the target does.
func localCause(in *inputs, b *object.Backup) (cause Ref, ok bool) {
	claim, volume := claimOfBackup(in.view, b)
	if volume == nil {
		return Ref{}, false
	}
	switch node := in.nodeNamed(provision.VolumeNode(volume)); {
	case volumes.IsMissing(volume):
		return RefOf(claim), true
	case node == nil:
	case !object.NodeReady(node):
		return RefOf(node), true
	case resticRemedy(node) != "":
		return resticOf(RefOf(node)), true
	}
	return Ref{}, false
}

// judgeRestic checks whether a Ready node can back up its volumes.
func judgeRestic(in *inputs, subject Ref, node *corev1.Node) verdict {
	if !object.NodeReady(node) || resticRemedy(node) == "" {
		return verdict{}
	}
	in.watch(Ref{Kind: kindCluster})
	if tables.Backups(in.view) == nil {
		return verdict{}
	}
	in.watch(Ref{Kind: kindBackup})
	for b := range state.List[*object.Backup](in.view, "") {
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](in.view, state.KeyOf(b))
		if !ok || b.Status.Backup.Next == nil {
			continue
		}
		if volume := volumes.BoundVolume(in.view, claim); volume != nil && provision.VolumeNode(volume) == node.Name {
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

// maxSeparateFailures is how many backups may fail for causes of their own. With more, the target is the likely cause:
// its errors can name a different file for each claim.
const maxSeparateFailures = 5

// commonFailure is the backups that seem to fail for one cause.
type commonFailure struct {
	count int
	err   string // the error that they share; "" if any error counts
}

func (f *commonFailure) includes(b *object.Backup) bool {
	return f.err == "" || f.err == cmp.Or(b.Status.Backup.Error, b.Status.WAL.Error)
}

// commonBackupFailure returns the most frequent error of the backups that no claim or node explains.
func commonBackupFailure(in *inputs) *commonFailure {
	in.watch(Ref{Kind: kindBackup})
	failure := oncePerRound(in, func() *commonFailure { return findCommonFailure(in) })
	if failure.count > 0 {
		in.watch(Ref{Kind: kindNode})
	}
	return failure
}

func findCommonFailure(in *inputs) *commonFailure {
	var common commonFailure
	counts, total := map[string]int{}, 0
	for b := range state.List[*object.Backup](in.view, "") {
		err := b.Status.Backup.Error
		if err == "" {
			continue
		}
		if _, explained := localCause(in, b); explained {
			continue
		}
		total++
		counts[err]++
		if counts[err] > common.count {
			common = commonFailure{count: counts[err], err: err}
		}
	}
	if total-common.count > maxSeparateFailures {
		return &commonFailure{count: total}
	}
	return &common
}

// judgeFailingBackups checks whether several backups fail alike. They share a target, and one that is down is one
// alert.
func judgeFailingBackups(in *inputs, _ Ref) verdict {
	in.watch(Ref{Kind: kindCluster})
	if tables.Backups(in.view) == nil {
		return verdict{}
	}
	failing := commonBackupFailure(in).count
	if failing < 2 {
		return verdict{}
	}
	text := fmt.Sprintf("%d backups are failing: check the repository and the Secret in spec.backups", failing)
	return newAdvisory(AllBackups, reasonBackupFailed, text, "mainstay get backups -A")
}
