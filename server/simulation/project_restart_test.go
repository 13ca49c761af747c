package simulation

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/state"
)

const restartingProject = "services:\n  web: {image: app:1, restart: always}\n"

func (c *projectCluster) health() health.Report { return c.server.Load().Health.Current().Report(nil) }

func (c *projectCluster) isRunning(node string) bool {
	pods, err := c.nodes[node].engine.Pods(c.t.Context())
	must(c.t, err)
	for _, pod := range pods {
		for _, container := range pod.Containers {
			if container.State == runtime.Running {
				return true
			}
		}
	}
	return false
}

func TestP15RebootIsNotHealthyUntilContainersRun(t *testing.T) {
	runProject(t, restartingProject, func(t *testing.T, c *projectCluster) {
		c.nodes["n1"].stop()
		c.stop()
		c.nodes["n1"].engine.Reboot()
		c.startServer()
		expectNoFalseHealth := func(period time.Duration) {
			for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(time.Millisecond) {
				if c.health().State == health.Healthy && !c.isRunning("n1") {
					t.Fatalf("the cluster is Healthy while nothing runs:\n%s", c.describe())
				}
			}
		}
		expectNoFalseHealth(3 * time.Second)
		c.startAgent("n1")
		expectNoFalseHealth(3 * time.Second)
		c.settle()
		if report := c.health(); report.State != health.Healthy {
			t.Errorf("the cluster is %s: %s", report.State, report.Cause)
		}
	})
}

func TestRestartOfServerAndAgentIsNoFailure(t *testing.T) {
	runProject(t, restartingProject, func(t *testing.T, c *projectCluster) {
		c.join("n2")
		c.nodes["n1"].stop()
		c.stop()
		c.startServer()
		c.startAgent("n1")
		for range 150 {
			time.Sleep(100 * time.Millisecond)
			if report := c.health(); report.State.IsFailing() {
				t.Fatalf("the cluster is %s: %s", report.State, report.Cause)
			}
			for pod := range state.List[*corev1.Pod](c.view(), "shop") {
				if !podstatus.PodReady(pod) {
					t.Fatalf("a Pod that has kept running is not Ready:\n%s", c.describe())
				}
			}
		}
		if report := c.health(); report.State != health.Healthy {
			t.Errorf("the cluster is %s: %s", report.State, report.Cause)
		}
	})
}
