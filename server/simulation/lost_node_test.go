package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const projectWithoutVolumes = `services:
  mailer: {image: app:1, restart: always}
  workers: {image: app:1, restart: always, scale: 2}
  web: {image: app:1, restart: always, deploy: {update_config: {order: start-first}}}
`

// nodesOf returns the nodes of a service's Pods.
func (c *teamCluster) nodesOf(service string) string {
	var nodes []string
	for pod := range state.List[*corev1.Pod](c.view(), "shop") {
		if pod.Labels[object.ComposeServiceLabel] == service {
			nodes = append(nodes, pod.Spec.NodeName)
		}
	}
	return strings.Join(nodes, " ")
}

func TestP18ServiceThatMayNotOverlapWaitsForItsNode(t *testing.T) {
	onTeamCluster(t, projectWithoutVolumes, func(t *testing.T, c *teamCluster) {
		c.startAgent("n2")
		time.Sleep(time.Minute)
		c.nodes["n1"].stop() // its containers keep running
		time.Sleep(10 * time.Minute)
		c.edit("shop/compose.yaml", "mailer: {", "mailer: {command: send, ")
		c.commit("change the mailer")
		time.Sleep(10 * time.Minute)
		for service, want := range map[string]string{"mailer": "n1", "workers": "n2 n2", "web": "n2"} {
			if got := c.nodesOf(service); got != want {
				t.Errorf("%s is on %q, want %q", service, got, want)
			}
		}
		cause := c.server.Load().Health.Current().Report(nil).Cause
		if !strings.Contains(cause, "mainstay node abandon n1") {
			t.Errorf("health shows no way forward: %s", cause)
		}
		c.edit("shop/compose.yaml", "command: send, ", "")
		c.commit("revert")
		time.Sleep(time.Minute)
		if got := c.nodesOf("mailer"); got != "n1" {
			t.Errorf("after a revert, the mailer is on %q", got)
		}
		c.taint("n1", corev1.TaintNodeOutOfService)
		c.commit("abandon n1")
		c.await("the mailer still waits", func() bool { return c.nodesOf("mailer") == "n2" })
	})
}

func TestRecoveryStartsTheDatabaseDuringTheBuild(t *testing.T) {
	for _, losesServer := range []bool{false, true} {
		t.Run(fmt.Sprint("losesServer=", losesServer), func(t *testing.T) {
			onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
				c.enableBackups()
				c.files["shop/Dockerfile"] = []byte(servertest.Dockerfile("sleep 900"))
				c.commit("build slowly")
				c.awaitPhase(object.RevisionConverged)
				c.nodes["n1"].stop() // it has the only copy of the image
				time.Sleep(2 * time.Minute)
				c.taint("n1", corev1.TaintNodeOutOfService)
				c.commit("abandon n1")
				if losesServer {
					c.rebuild()
				}
				c.startAgent("n2")
				c.await("db stays down", func() bool { return c.serving("db") != nil && c.nodesOf("db") == "n2" })
				if len(builds.Awaited(c.view(), "shop")) == 0 {
					t.Error("the database has waited for the build")
				}
				c.await("the application stays down", func() bool { return c.serving("web") != nil })
			})
		})
	}
}
