package releases

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// BeforeCommit records how far each release has come in progress, which is usually tx. Call it before a commit or a
// rollback writes its changes.
func BeforeCommit(tx *state.Txn, progress state.Reader) {
	for _, inventory := range Unfinished(tx) {
		before, after := Statuses(inventory), advanced(progress, inventory)
		for name, status := range before {
			if status.Phase == Installing {
				markVolumes(tx, membersOf(inventory, name), after[name].Phase)
			}
		}
		tx.Update(withStatuses(inventory, after))
	}
}

// Unfinished returns the Inventories that have a release that is not Installed.
func Unfinished(r state.Reader) (inventories []*object.Inventory) {
	for inventory := range state.List[*object.Inventory](r, "") {
		if StatusRecord.Has(inventory) {
			inventories = append(inventories, inventory)
		}
	}
	return inventories
}

// Replace returns the Inventory to store in place of old, which is nil if there is none. Releases keep their Status.
func Replace(old, next *object.Inventory) *object.Inventory {
	if old == nil {
		old = &object.Inventory{}
	}
	return withStatuses(next, carriedOver(old, Statuses(old), next))
}

// WillSkip reports whether a Job is skipped once a commit has stored the Inventory next.
func WillSkip(r state.Reader, next *object.Inventory, job state.Key) bool {
	old, exists := state.Get[*object.Inventory](r, state.KeyOf(next))
	return exists && skipReason(next, carriedOver(old, advanced(r, old), next), job) != ""
}

func carriedOver(old *object.Inventory, statuses map[string]Status, next *object.Inventory) map[string]Status {
	carried := map[string]Status{}
	for name, status := range statuses {
		if len(membersOf(next, name)) > 0 {
			carried[name] = status
		}
	}
	for _, name := range release.Tracked(next) {
		if len(membersOf(old, name)) == 0 {
			carried[name] = Status{Phase: New}
		}
	}
	return carried
}

// advanced returns the Statuses of an Inventory, with what has finished since they were written.
func advanced(r state.Reader, inventory *object.Inventory) map[string]Status {
	statuses, events := Statuses(inventory), release.Events(inventory)
	for name, status := range statuses {
		isFinished := status.Phase != New
		for _, m := range membersOf(inventory, name) {
			job := keyOf(m).String()
			switch {
			case !hasFinished(r, m):
				isFinished = isFinished && !inventory.Spec.IsAwaited(&m)
			case m.Kind == "Job" && events[job] == release.Install && !slices.Contains(status.Done, job):
				status.Done = append(status.Done, job)
			}
		}
		if isFinished {
			status = Status{Phase: Installed}
		}
		statuses[name] = status
	}
	return statuses
}

// hasFinished reports whether a member has succeeded or rolled out, or is not meant to.
func hasFinished(r state.Reader, m object.Member) bool {
	var rollout object.Rollout
	if workload := workloadOf(r, m); workload != nil {
		rollout = object.KindOf(workload).Workload.Rollout(workload)
	}
	if m.Kind != "Job" {
		return rollout.Done && !rollout.Held || rollout.Completed
	}
	source := tables.JobSource(r, keyOf(m))
	if source == nil || rollout.Paused && !m.Staged { // a deferral may omit a member
		return true
	}
	result := tables.ResultOf(r, source)
	return result != nil && result.Succeeded()
}
