package backup

import (
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestVerificationAndPruningGiveWayToARestore(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	w.after(30*day, object.TaskBackup)
	for _, taskType := range []object.TaskType{object.TaskVerify, object.TaskPrune} {
		w.report(object.StepDone, copied)
		w.after(0, taskType)
		restore := &object.VolumeTask{}
		restore.Namespace, restore.Name = data.Namespace, object.VolumeTaskName(object.TaskRestore, data.Name)
		restore.Spec = object.VolumeTaskSpec{Type: object.TaskRestore, Claim: data.Name, Step: object.StepCopy}
		statetest.Put(t, w.store, restore)
		w.after(time.Minute, "")
		statetest.Update(t, w.store, func(tx *state.Txn) { tx.Delete(tables.Transfer(tx, data)) })
		w.after(0, taskType)
	}
}
