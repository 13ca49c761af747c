package simulate

import (
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// blockedByJob says why a Job blocks a rollout that has otherwise converged, or returns "". Simulated Jobs succeed, so
// the blocking Job has either failed in the real cluster or cannot start.
// A followed repository counts only if the commit changes it.
func blockedByJob(r state.Reader, changes []plan.ObjectChange) string {
	isOthers := func(namespace string) bool {
		isChanged := func(c plan.ObjectChange) bool { return c.Namespace == namespace }
		return tables.LatestRevision(r).Spec.Pin(namespace).Commit != "" && !slices.ContainsFunc(changes, isChanged)
	}
	for result := range state.List[*object.JobResult](r, "") {
		if isOthers(result.Namespace) {
			continue
		}
		job := state.Key{Namespace: result.Namespace, Name: result.Spec.Job}
		if source := tables.JobSource(r, job); !result.Succeeded() && source != nil && source.Run() == result.Spec.Run {
			const format = "Job %s has failed, so this commit would fail too: " +
				"change the Job's template to run it again, or remove the Job"
			return fmt.Sprintf(format, job)
		}
	}
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, "") {
			if !kind.Workload.Rollout(workload).Held || isOthers(workload.GetNamespace()) {
				continue
			}
			if why := podcontrol.HeldReason(r, workload); why != "" {
				return fmt.Sprintf("%s %s", wording.Name(workload), why)
			}
		}
	}
	return ""
}

// markWaiting records what the workloads with new Pods wait for when their commit has just become active.
func markWaiting(workloads []effect.Workload, activated state.Reader) {
	for i := range workloads {
		w := &workloads[i]
		kind, _ := object.ByName(w.Kind)
		if kind.Workload == nil || w.Created+w.Replaced == 0 || !slices.Contains(object.OrderedKinds(), w.Kind) {
			continue
		}
		if workload, ok := state.GetKind(activated, kind, state.Key{Namespace: w.Namespace, Name: w.Name}); ok {
			w.Waits = podcontrol.HeldReason(activated, workload)
		}
	}
}
