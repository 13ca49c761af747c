package podcontrol

import (
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// awaitBackup returns the wait for a backup that a commit has requested for one of a workload's claims, or nil.
func awaitBackup(r state.Reader, workload object.Object) *wait {
	if tables.Backups(r) == nil {
		return nil
	}
	for _, claim := range volumes.WrittenClaims(r, workload) {
		backup, ok := state.Get[*object.Backup](r, claim)
		if ok && backup.Status.AwaitedUpdateBackup() != nil {
			return &wait{id: backupID(claim), until: untilBackedUp}
		}
	}
	return nil
}

func backupID(claim state.Key) tables.WorkloadID {
	return tables.WorkloadID{Kind: "Backup", Key: claim}
}
