package backup

import "github.com/mainstay-cluster/mainstay/internal/object"

// A backup is almost empty if it has less than a twentieth of its former size. Small volumes vary that much in normal
// use. Dumps do not, and are often compressed.
const (
	shrinkFactor     = 20
	minComparedFiles = 1 << 20
	minComparedDump  = 1 << 10
)

// checkSize compares a new backup with the last one of full size.
func (s *claimSync) checkSize(created *object.BackupSnapshot) {
	if !s.hasRecoveryFields() {
		return
	}
	if shrunk := s.Status.Shrunk; shrunk != nil {
		isReported := s.now.Sub(shrunk.Noticed.Time) < object.BackupNoticePeriod
		if isReported && hasShrunk(&shrunk.Before, created) {
			return
		}
	}
	s.Status.Shrunk = nil
	if before := s.Status.Backup.Snapshot; before != nil && hasShrunk(before, created) {
		s.Status.Shrunk = &object.ShrunkBackup{Before: *before, Noticed: *timeOf(s.now)}
	}
}

func hasShrunk(before, after *object.BackupSnapshot) bool {
	files := before.Bytes >= minComparedFiles && after.Bytes < before.Bytes/shrinkFactor
	haveDumps := before.DumpBytes >= minComparedDump && after.DumpBytes > 0
	return files || haveDumps && after.DumpBytes < before.DumpBytes/shrinkFactor
}
