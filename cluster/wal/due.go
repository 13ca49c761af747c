package wal

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recordAge moves DueSince forward, but only for a copy that a restore could use. Any other report about a database
// just shows that copies are due.
func recordAge(b *object.Backup, report nodeproto.WALReport, now metav1.Time) {
	s := &b.Status.WAL
	if report.Listed || report.Error != "" || report.Skipped != "" {
		s.DueSince = cmp.Or(s.DueSince, &now)
	}
	if !report.Listed {
		return
	}
	s.HasOtherFiles = report.HasOtherFiles
	s.Expired, s.PruneError = report.Expired, report.PruneError
	isOpen := func(span object.WALSpan) bool { return span.History == b.Status.History && !span.Closed }
	if slices.ContainsFunc(report.Spans, isOpen) {
		s.DueSince = &metav1.Time{Time: now.Add(-time.Duration(report.AgeSeconds) * time.Second)}
	}
}

// UpdateDue records whether copies of a claim's WAL are due. It needs no report of the node, because that may be what
// has stopped.
func UpdateDue(r state.Reader, b *object.Backup, claim *corev1.PersistentVolumeClaim, now time.Time) {
	s := &b.Status.WAL
	if tables.Level(r) < object.ProtectionLevel || b.Status.Backup.Next == nil {
		return
	}
	isRunning := slices.ContainsFunc(volumes.PodsUsing(r, state.KeyOf(claim)), func(pod *corev1.Pod) bool {
		return pod.Status.Phase == corev1.PodRunning
	})
	switch {
	case Skipped(r, claim) != "", !isRunning && isBackedUp(b, now):
		s.DueSince = nil
		s.Error, s.ErrorSince = "", nil
		s.PruneError = ""
	case hasNoDatabase(b):
		s.DueSince = nil
	case isRunning && hasDatabase(b):
		s.DueSince = cmp.Or(s.DueSince, &metav1.Time{Time: now.Truncate(time.Second)})
	}
}

// isBackedUp reports whether a copy or a backup has the last writes of a database that has stopped.
func isBackedUp(b *object.Backup, now time.Time) bool {
	isRecent := func(t *metav1.Time) bool { return t != nil && now.Sub(t.Time) < object.MaxWALAge }
	s, last := &b.Status, b.Status.Backup.Snapshot
	if s.WAL.DueSince == nil {
		return false
	}
	if isRecent(s.WAL.DueSince) && s.WAL.Note() == "" {
		return true
	}
	if last != nil && last.Consistency == object.ConsistencyStopped { // it has all writes, however long it took
		return isRecent(s.Backup.LastSuccess)
	}
	return last != nil && isRecent(&last.Time)
}

// hasDatabase reports whether a backup of the claim's data has a position in a WAL.
func hasDatabase(b *object.Backup) bool {
	origin := cmp.Or(b.LastGood(), &object.BackupSnapshot{})
	return slices.ContainsFunc(b.Status.Snapshots, func(s object.BackupSnapshot) bool {
		return s.WAL.LSN > 0 && (s.History == b.Status.History || s.ID == origin.ID)
	})
}

// hasNoDatabase reports whether the last backup has found no database, and the node has reported none since.
func hasNoDatabase(b *object.Backup) bool {
	last, s := b.Status.Backup.Snapshot, &b.Status.WAL
	if last == nil || last.Consistency != object.ConsistencyPointInTime || last.WAL.LSN > 0 {
		return false
	}
	return s.Note() == "" && (s.DueSince == nil || s.DueSince.Before(&last.Time))
}
