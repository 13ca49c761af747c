package podcontrol

import (
	"github.com/mainstay-cluster/mainstay/cluster/oneoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// awaitBackup returns the wait for a requested backup of a claim that a workload can change, or nil.
func awaitBackup(r state.Reader, workload object.Object) *wait {
	if tables.Backups(r) == nil {
		return nil
	}
	for _, claim := range oneoff.Claims(r, workload) {
		backup, ok := state.Get[*object.Backup](r, claim)
		if ok && backup.Status.AwaitedUpdateBackup() != nil {
			isRequired := backup.Status.AwaitedUpdateBackup().IsRequired()
			return &wait{id: backupID(claim), until: untilBackedUp, isRequired: isRequired}
		}
	}
	return nil
}

func backupID(claim state.Key) tables.WorkloadID {
	return tables.WorkloadID{Kind: "Backup", Key: claim}
}
