package columns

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

func backupRow(r *row, b *object.Backup) {
	last := cmp.Or(b.LastGood(), &object.BackupSnapshot{})
	verified := cmp.Or(b.Status.Verify.Snapshot, &object.BackupSnapshot{})
	consistency := string(last.Consistency)
	if last.Dump != "" {
		consistency += "+Dump"
	}
	if last.WALUntil != nil {
		consistency += "+WAL"
	}
	size := ""
	if last.ID != "" {
		size = sizeCell(last.Bytes)
	}
	if last.DumpBytes > 0 {
		size += "+" + sizeCell(last.DumpBytes)
	}
	message := cmp.Or(b.Problem(), b.Status.Skipped, last.LiveReason, last.Warning,
		b.Status.WAL.Note(), b.Status.Prune.Skipped)
	r.nameAs("The name of the claim.", b.Name)
	r.text("Last Backup", "The age of the backup that the claim would get if its volume were lost now.",
		ageOrNone(last.DataTime()))
	r.text("Consistency", "How that backup was made: Stopped, Hooks, PointInTime or Live.", orNone(consistency))
	r.text("Size", "The size of its files, and of its dump.", orNone(size))
	r.text("Last Verified", "The age of the last backup that was read back.", ageOrNone(verified.Time))
	r.text("Message", "What has failed, or why the claim is not backed up.", display.OneLine(message))
	r.integer("Snapshots", "The number of backups that are listed.", int64(len(b.Status.Snapshots))).wide()
	r.text("Repository", "The claim's restic repository.", orNone(b.Status.Repository)).wide()
}

func volumeTaskRow(r *row, t *object.VolumeTask) {
	progress := ""
	if t.Status.TotalBytes > 0 {
		progress = fmt.Sprintf("%d%% of %s", t.Percent(), sizeCell(t.Status.TotalBytes))
	}
	r.name()
	r.text("Type", "Backup, Prune, Verify, Record, Move, Clone, Restore or Rebind.", string(t.Spec.Type))
	r.text("Step", "Pending, Copy, Wait, Stop, Finish or Done.", string(t.Spec.Step))
	r.text("Node", "The node that does the work.", orNone(t.Spec.Node))
	r.text("Progress", "How much of the data has been copied.", orNone(progress))
	r.age()
	r.text("Message", "Why it fails, or what it waits for.", display.OneLine(cmp.Or(t.Status.Error, t.Spec.Waiting)))
	r.text("Source Node", "The node that the data is copied from.", orNone(t.Spec.SourceNode)).wide()
	r.text("Reason", "Why it was started.", orNone(t.Spec.Reason)).wide()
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
