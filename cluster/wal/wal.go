// Package wal decides whose write-ahead log (WAL) nodes copy, records their reports, and says which backups the copies
// need. Start at Record.
package wal

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// frequentGaps within object.WALWindow are more than bad luck.
	frequentGaps = 3
	// requestInterval limits the extra backups of a database that keeps needing them. Each may freeze it briefly.
	requestInterval = 10 * time.Minute
	// maxCopyWait covers the next regular copy. A node that does the restore itself makes one immediately.
	maxCopyWait = 90 * time.Second
)

// IsSupported reports whether the cluster has backups, and all servers can record copies.
func IsSupported(r state.Reader) bool {
	return tables.Backups(r) != nil && tables.Level(r) >= object.WALLevel
}

// Skipped says why the WAL of a claim that has backups must not be copied, or returns "".
func Skipped(r state.Reader, claim *corev1.PersistentVolumeClaim) string {
	switch cluster := tables.Cluster(r); {
	case claim.Annotations[object.BackupWALAnnotation] == "false":
		return "its settings turn that off"
	case claim.Annotations[object.BackupWALAnnotation] == "true":
	case upgrade.Deferred(r, upgrade.WALCopies)(cluster):
		return "that is deferred since an upgrade: see `mainstay plan`"
	}
	return ""
}

// Record updates a Backup with a node's report, and asks for a backup if the WAL needs one.
func Record(r state.Reader, b *object.Backup, report nodeproto.WALReport, now time.Time) {
	s, at := &b.Status.WAL, metav1.NewTime(now.Truncate(time.Second))
	// No wal_keep_size covers an outage of any length, or a time without copies.
	wasCopying := s.Error == "" && s.Skipped == ""
	s.Skipped, s.Error = report.Skipped, report.Error
	s.ErrorSince = cmp.Or(s.ErrorSince, &at)
	if s.Error == "" {
		s.ErrorSince = nil
	}
	if tables.Level(r) >= object.ProtectionLevel {
		recordAge(b, report, at)
	} else {
		for i := range report.Spans {
			report.Spans[i].Closed = false
		}
	}
	if !report.Listed {
		return
	}
	s.Spans = report.Spans
	isUrgent := report.FoundGap && !now.Before(GapsAreFrequentUntil(s))
	if report.FoundGap && wasCopying {
		s.Gaps = slices.Insert(s.Gaps[:min(len(s.Gaps), frequentGaps-1)], 0, at)
	}
	if report.Outdated != "" && (isUrgent || mayRequest(r, b, report.Outdated, now)) {
		b.Status.Requests.Made++
		s.BackupRequested = &at
	}
}

// mayRequest reports whether no backup is about to replace an outdated one, and the last request is long enough ago.
func mayRequest(r state.Reader, b *object.Backup, outdated string, now time.Time) bool {
	s, newest := &b.Status, b.LastGood()
	task := tables.BackupTask(r, state.KeyOf(b))
	isComing := s.Requests.Made > s.Requests.Finished || task != nil && task.Spec.Type == object.TaskBackup
	switch {
	case isComing || newest == nil || newest.ID != outdated:
		return false
	case newest.Consistency == object.ConsistencyLive: // the next one would be too, and health says why
		return false
	}
	return s.WAL.BackupRequested == nil || now.Sub(s.WAL.BackupRequested.Time).Abs() >= requestInterval
}

// AwaitsCopy reports whether a restore should wait, because it needs transactions that are about to be copied.
func AwaitsCopy(r state.Reader, task *object.VolumeTask, b *object.Backup, now time.Time) bool {
	source, requested := task.Spec.Restore, task.CreationTimestamp
	if task.Spec.Commit == "" || !source.UsesWAL() || now.Sub(requested.Time).Abs() > maxCopyWait {
		return false
	}
	span, volume := b.OpenWALSpan(now), volumes.LastVolume(r, state.KeyOf(b))
	if volume == nil || !volumes.IsReachable(r, volume) {
		return false
	}
	if span == nil {
		return awaitsFirstCopy(b, source)
	}
	return span.Until.Before(&requested) && span.Until.Before(cmp.Or(source.At, &requested))
}

// awaitsFirstCopy reports whether a source is the first backup of a running database, which no copy continues yet.
func awaitsFirstCopy(b *object.Backup, source *object.RestoreSource) bool {
	last, s := b.Status.Backup.Snapshot, &b.Status.WAL
	isLast := last != nil && last.ID == source.ID && last.WAL.LSN > 0
	return isLast && s.DueSince != nil && s.Note() == "" && b.CopiedUntil().IsZero()
}

// GapsAreFrequentUntil returns when the recorded gaps stop counting as frequent. It may be zero.
func GapsAreFrequentUntil(s *object.WALStatus) time.Time {
	if len(s.Gaps) < frequentGaps {
		return time.Time{}
	}
	return s.Gaps[frequentGaps-1].Add(object.WALWindow)
}

// PinnedBackups returns the IDs of the backups from which any time of the last day can be reached quickly: in each
// span, the newest one, the first of each hour, and the last before that day.
func PinnedBackups(s *object.BackupStatus, now time.Time) (ids []string) {
	horizon := now.Add(-object.WALWindow)
	for _, span := range s.WAL.Spans {
		if span.Until.Time.Before(horizon) {
			continue
		}
		bases := slices.DeleteFunc(slices.Clone(s.Snapshots), func(b object.BackupSnapshot) bool {
			isOutside := b.Time.Before(&span.From) || span.Until.Before(&b.Time)
			return isOutside || b.History != span.History || b.WAL.LSN == 0
		})
		for i, b := range bases {
			isLast := i == len(bases)-1 || b.Time.Time.Before(horizon)
			if i == 0 || isLast || bases[i+1].Time.Time.Before(b.Time.Truncate(time.Hour)) {
				ids = append(ids, b.ID)
			}
			if isLast {
				break
			}
		}
	}
	return ids
}
