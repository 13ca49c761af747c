package simulate

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// stalled says why a Job keeps a settled cluster from converging, or returns "". Simulated Jobs succeed, so this is a
// Job that has failed for real, or one that cannot start.
func stalled(r state.Reader) string {
	for result := range state.List[*object.JobResult](r, "") {
		job := state.Key{Namespace: result.Namespace, Name: result.Spec.Job}
		if source := tables.JobSource(r, job); !result.Succeeded() && source != nil && source.Run() == result.Spec.Run {
			const format = "Job %s has failed, so this commit would fail too: " +
				"change its template to run it again, or remove it"
			return fmt.Sprintf(format, job)
		}
	}
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, "") {
			if said := kind.Workload.Rollout(workload).Message; said != "" && said == podcontrol.Held(r, workload) {
				return fmt.Sprintf("%s %s %s", kind.Kind, state.KeyOf(workload), said)
			}
		}
	}
	return ""
}
