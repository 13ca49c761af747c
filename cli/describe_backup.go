package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// backup describes a Backup, with the line that restores it.
func (d *description) backup(b *object.Backup) (string, error) {
	d.row("Name", "%s", b.Name)
	d.row("Namespace", "%s", b.Namespace)
	d.row("Repository", "%s", orDash(b.Status.Repository))
	if b.Status.Skipped != "" {
		d.row("Skipped", "%s", b.Status.Skipped)
	}
	if b.Status.Discarded {
		d.row("Discarded", "the data was deleted on purpose, so a new claim of this name starts empty")
	}
	d.backupRuns("Backup", &b.Status.Backup)
	d.backupRuns("Verify", &b.Status.Verify)
	d.backupRuns("Prune", &b.Status.Prune)
	if len(b.Status.Snapshots) == 0 {
		d.row("Snapshots", "<none>")
		return d.String(), nil
	}
	rows := [][]string{{"ID", "TIME", "SIZE", "CONSISTENCY", "DUMP", "VOLUME"}}
	for _, s := range b.Status.Snapshots {
		rows = append(rows, []string{
			oneLine(s.ID), s.Time.UTC().Format(time.RFC3339), volumes.FormatBytes(s.Bytes),
			oneLine(orDash(string(s.Consistency))), dumpText(s), oneLine(orDash(s.History)),
		})
	}
	err := d.table("Snapshots", rows)
	if last := b.LastGood(); last != nil && !b.IsOfCluster() {
		fmt.Fprintln(d, "To restore the last backup, put this line into a commit message:")
		fmt.Fprintf(d, "  Restore-Volume: %s/%s@%s\n", b.Namespace, b.Name, oneLine(last.ID))
	}
	return d.String(), err
}

func (d *description) backupRuns(label string, runs *object.BackupRuns) {
	switch {
	case runs.Skipped != "":
		d.row(label, "%s", runs.Skipped)
	case runs.LastSuccess == nil:
		d.row(label, "has not succeeded yet")
	case runs.Snapshot == nil:
		d.row(label, "succeeded %s", ago(runs.LastSuccess.Time, d.now))
	default:
		d.row(label, "succeeded %s (snapshot %s)", ago(runs.LastSuccess.Time, d.now), runs.Snapshot.ID)
	}
	if runs.Error != "" && runs.ErrorSince != nil {
		d.row("", "failing for %s: %s", ageText(runs.ErrorSince, d.now), runs.Error)
	} else if runs.Error != "" {
		d.row("", "failing: %s", runs.Error)
	}
	if runs.Next != nil && runs.Next.After(d.now) {
		d.row("", "due %s", ago(runs.Next.Time, d.now))
	} else if runs.Next != nil {
		d.row("", "running or waiting for %s", ageText(runs.Next, d.now))
	}
}

// backupAndTransfer prints the last backup and the transfer of a claim, or of a volume's claim. It omits what does not
// exist, and what the user may not see.
func (d *description) backupAndTransfer(ctx context.Context) error {
	namespace, claim := d.ref.namespace, d.ref.name
	switch o := d.obj.(type) {
	case *corev1.PersistentVolumeClaim:
	case *corev1.PersistentVolume:
		if o.Spec.ClaimRef == nil || o.Status.Phase == corev1.VolumeReleased {
			return nil
		}
		namespace, claim = o.Spec.ClaimRef.Namespace, o.Spec.ClaimRef.Name
	default:
		return nil
	}
	named := func(name string) url.Values { return url.Values{"fieldSelector": {"metadata.name=" + name}} }
	backups, _, backupErr := list[*object.Backup](ctx, d.client, namespace, named(claim))
	for _, b := range backups {
		d.row("Last Backup", "%s", backupText(claimBackupOf(b), d.now))
		if why := cmp.Or(b.Problem(), b.Status.Skipped); why != "" {
			d.row("", "%s", why)
		}
	}
	transfer := object.VolumeTaskName(object.TaskMove, claim)
	tasks, _, taskErr := list[*object.VolumeTask](ctx, d.client, namespace, named(transfer))
	for _, task := range tasks {
		d.row("Transfer", "%s", health.DescribeTask(wording.Missing("claim", namespace, claim), task))
	}
	return firstUnexpected(backupErr, taskErr)
}
