package kube

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

var backupPrinter = newPrinter(backupCells,
	nameColumnWith("The name of the claim."),
	stringColumn("Last Backup", "The age of the backup that the claim would get if its volume were lost now."),
	stringColumn("Consistency", "How that backup was made: Stopped, Hooks, PointInTime or Live."),
	stringColumn("Size", "The size of its files, and of its dump."),
	stringColumn("Last Verified", "The age of the last backup that was read back."),
	stringColumn("Message", "What has failed, or why the claim is not backed up."),
	wide(integerColumn("Snapshots", "The number of backups that are listed.")),
	wide(stringColumn("Repository", "The claim's restic repository.")))

func backupCells(b *object.Backup) []any {
	var last, verified object.BackupSnapshot
	if s := b.LastGood(); s != nil {
		last = *s
	}
	if s := b.Status.Verify.Snapshot; s != nil {
		verified = *s
	}
	consistency := string(last.Consistency)
	if last.Dump != "" {
		consistency += "+Dump"
	}
	size := ""
	if last.ID != "" {
		size = sizeCell(last.Bytes)
	}
	if last.DumpBytes > 0 {
		size += "+" + sizeCell(last.DumpBytes)
	}
	return []any{
		b.Name,
		ageOrNone(last.Time),
		orNone(consistency),
		orNone(size),
		ageOrNone(verified.Time),
		display.OneLine(cmp.Or(b.Problem(), b.Status.Skipped, last.LiveReason, last.Warning, b.Status.Prune.Skipped)),
		int64(len(b.Status.Snapshots)),
		orNone(b.Status.Repository),
	}
}

var volumeTaskPrinter = newPrinter(volumeTaskCells,
	nameColumn,
	stringColumn("Type", "Backup, Prune, Verify, Move, Clone, Restore or Rebind."),
	stringColumn("Step", "Pending, Copy, Wait, Stop, Finish or Done."),
	stringColumn("Node", "The node that does the work."),
	stringColumn("Progress", "How much of the data has been copied."),
	ageColumn,
	stringColumn("Message", "Why it fails, or what it waits for."),
	wide(stringColumn("Source Node", "The node that the data is copied from.")),
	wide(stringColumn("Reason", "Why it was started.")))

func volumeTaskCells(t *object.VolumeTask) []any {
	progress := ""
	if t.Status.TotalBytes > 0 {
		progress = fmt.Sprintf("%d%% of %s", t.Percent(), sizeCell(t.Status.TotalBytes))
	}
	return []any{
		t.Name,
		string(t.Spec.Type),
		string(t.Spec.Step),
		orNone(t.Spec.Node),
		orNone(progress),
		age(t.CreationTimestamp),
		display.OneLine(cmp.Or(t.Status.Error, t.Spec.Waiting)),
		orNone(t.Spec.SourceNode),
		orNone(t.Spec.Reason),
	}
}

func ageOrNone(t metav1.Time) string {
	if t.IsZero() {
		return orNone("")
	}
	if ahead := time.Until(t.Time); ahead > time.Second {
		return "in " + duration.HumanDuration(ahead)
	}
	return age(t)
}

// sizeCell formats bytes like a quantity, with at most one decimal: 1.5Gi.
func sizeCell(bytes int64) string {
	amount, units := float64(bytes), []string{"", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"}
	for amount >= 1024 {
		amount, units = amount/1024, units[1:]
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", amount), ".0") + units[0]
}
