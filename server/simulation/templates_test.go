package simulation

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP15WaitAndStatusNameATemplateThatNoPodRuns(t *testing.T) {
	const replicaSet = `{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: bare}, spec: {
  selector: {matchLabels: {app: bare}},
  template: {metadata: {labels: {app: bare}}, spec: {containers: [{name: app, image: "app:%s"}]}}}}`
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		for _, tag := range []string{"1", tagMissing} {
			c.expectOutput("status", "✓ Converged")
			c.files["bare.yaml"] = fmt.Appendf(nil, replicaSet, tag)
			c.commit("change the template")
			c.awaitPhase(object.RevisionConverged)
		}
		c.expectOutput("wait --commit "+c.git.head.String(), "bare keeps its Pods")
		c.expectOutput("status", "some Pods keep an older template", "bare keeps its Pods")

		c.rebuild()
		c.awaitPhase(object.RevisionConverged)
		c.expectOutput("status", "some Pods keep an older template", "bare keeps its Pods")
	})
}
