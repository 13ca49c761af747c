package healthapi

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

var (
	backupTimeDesc = prometheus.NewDesc("mainstay_backup_last_success_timestamp_seconds",
		"Time of the backup that a claim would get, or 0. Only backed-up claims, if the caller may list Backups.",
		[]string{"namespace", "persistentvolumeclaim"}, nil)
	verifiedTimeDesc = prometheus.NewDesc("mainstay_backup_last_verified_timestamp_seconds",
		"Time of a claim's last backup that was read back, or 0.",
		[]string{"namespace", "persistentvolumeclaim"}, nil)
	recoveryPointDesc = prometheus.NewDesc("mainstay_backup_recovery_point_timestamp_seconds",
		"Time up to which a claim's writes are backed up, including PostgreSQL's WAL, or 0.",
		[]string{"namespace", "persistentvolumeclaim"}, nil)
	backupSizeDesc = prometheus.NewDesc("mainstay_backup_size_bytes",
		"Size of the files in a claim's last good backup.",
		[]string{"namespace", "persistentvolumeclaim"}, nil)
	backupFailuresDesc = prometheus.NewDesc("mainstay_backup_failures",
		"Failures since the last success, by operation: Backup, Verify or Prune. At least 1 if none can start.",
		[]string{"namespace", "persistentvolumeclaim", "operation"}, nil)
	transferDoneDesc = prometheus.NewDesc("mainstay_volume_transfer_done_bytes",
		"Bytes that a running Move, Clone, Restore or Rebind has copied. Only VolumeTasks that the caller may list.",
		[]string{"namespace", "persistentvolumeclaim", "type"}, nil)
	transferTotalDesc = prometheus.NewDesc("mainstay_volume_transfer_total_bytes",
		"Bytes that a running transfer has to copy, or 0 if that is unknown.",
		[]string{"namespace", "persistentvolumeclaim", "type"}, nil)
)

func describeBackups(out chan<- *prometheus.Desc) {
	out <- backupTimeDesc
	out <- verifiedTimeDesc
	out <- recoveryPointDesc
	out <- backupSizeDesc
	out <- backupFailuresDesc
	out <- transferDoneDesc
	out <- transferTotalDesc
}

// collectBackups omits claims that are skipped: their last backup grows old on purpose.
func (c *collector) collectBackups(out chan<- prometheus.Metric) {
	for b := range state.List[*object.Backup](c.view, "") {
		if b.Status.Skipped == "" && c.scope.shows(health.RefOf(b)) {
			collectBackup(out, b)
		}
	}
}

func collectBackup(out chan<- prometheus.Metric, b *object.Backup) {
	var last, point, size, verified float64
	if s := b.LastGood(); s != nil {
		last, size = float64(s.Time.Unix()), float64(s.Bytes)
		point = float64(s.DataTime().Unix())
	}
	if s := b.Status.Verify.Snapshot; s != nil {
		verified = float64(s.Time.Unix())
	}
	out <- prometheus.MustNewConstMetric(backupTimeDesc, prometheus.GaugeValue, last, b.Namespace, b.Name)
	out <- prometheus.MustNewConstMetric(backupSizeDesc, prometheus.GaugeValue, size, b.Namespace, b.Name)
	out <- prometheus.MustNewConstMetric(verifiedTimeDesc, prometheus.GaugeValue, verified, b.Namespace, b.Name)
	out <- prometheus.MustNewConstMetric(recoveryPointDesc, prometheus.GaugeValue, point, b.Namespace, b.Name)
	for operation, runs := range map[object.TaskType]*object.BackupRuns{
		object.TaskBackup: &b.Status.Backup,
		object.TaskVerify: &b.Status.Verify,
		object.TaskPrune:  &b.Status.Prune,
	} {
		failures := float64(runs.Failures)
		if runs.Error != "" {
			failures = max(failures, 1)
		}
		labels := []string{b.Namespace, b.Name, string(operation)}
		out <- prometheus.MustNewConstMetric(backupFailuresDesc, prometheus.GaugeValue, failures, labels...)
	}
}

func (c *collector) collectTransfers(out chan<- prometheus.Metric) {
	for task := range state.List[*object.VolumeTask](c.view, "") {
		if !task.Spec.Type.IsTransfer() || !c.scope.shows(health.RefOf(task)) {
			continue
		}
		labels := []string{task.Namespace, task.Spec.Claim, string(task.Spec.Type)}
		done, total := float64(task.Status.DoneBytes), float64(task.Status.TotalBytes)
		out <- prometheus.MustNewConstMetric(transferDoneDesc, prometheus.GaugeValue, done, labels...)
		out <- prometheus.MustNewConstMetric(transferTotalDesc, prometheus.GaugeValue, total, labels...)
	}
}
