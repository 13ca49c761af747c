package revision

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// pendingTrials returns the affected services that have no healthcheck, and have only just opened a port. Those that
// have crashed are judged by their exits.
func (c *collector) pendingTrials() (pending []verdict.Fact) {
	if c.isSimulated {
		return nil
	}
	for _, e := range c.Expected {
		workload := objectOf(c, e.Subject)
		if workload == nil || !e.IsLongRunning() {
			continue
		}
		if reason := explainTrial(c, workload); reason != "" {
			pending = append(pending, *pendingf("%s: %s", wording.Name(workload), reason))
		}
	}
	return pending
}

// explainTrial says that a new Pod of a workload is within its first listening.Trial, or returns "".
func explainTrial(r state.Reader, workload object.Object) string {
	if tables.ProjectName(workload) == "" {
		return ""
	}
	for pod := range upToDatePods(r, workload) {
		if podcontrol.Healthy(pod) && listening.JustOpened(pod) && podcontrol.MaxRestarts(pod) == 0 {
			return fmt.Sprintf("it has no healthcheck, so it must stay up for %s after it listens", listening.Trial)
		}
	}
	return ""
}
