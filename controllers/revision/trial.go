package revision

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/wording"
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
		if workload == nil || !e.IsLongRunning() || tables.ProjectName(workload) == "" {
			continue
		}
		for pod := range upToDatePods(c, workload) {
			if podcontrol.Healthy(pod) && listening.JustOpened(pod) && podcontrol.MaxRestarts(pod) == 0 {
				pending = append(pending, *pendingf("%s: %s", wording.Name(workload), trialReason))
				break
			}
		}
	}
	return pending
}

var trialReason = fmt.Sprintf("it has no healthcheck, so it must stay up for %s after it has opened its port",
	listening.Trial)
