package node

import (
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

var dataClaim = types.NamespacedName{Namespace: "default", Name: "data"}

// startDatabase starts the Pod db with dataClaim, and the Pod web without.
func (c *cluster) startDatabase(change func(*corev1.Pod)) {
	c.server.change(func() { c.server.config = boundClaim("pv") })
	db := aPod("db", withClaim, change)
	db.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "PATH", Value: "/bin"}} // as from any image
	c.server.bind(db)
	c.server.bind(aPod("web"))
	c.settle()
}

func (c *cluster) stopForCopy() (restart func()) {
	c.t.Helper()
	restart, err := c.shutdown.agent.Load().stopPodsForCopy(c.t.Context(), dataClaim)
	if err != nil || c.isRunning("uid-db") {
		c.t.Fatalf("the Pod is not stopped: %v", err)
	}
	return restart
}

func (c *cluster) isRunning(uid types.UID) bool {
	_, _, err := c.engine.Exec(c.t.Context(), c.containerID(uid, "app"), []string{"true"})
	return err == nil
}

func TestP5PodStoppedForCopyStartsWithoutAServer(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startDatabase(withOptions("app", dockeropts.ContainerOptions{Restart: "no"}))
		restart := c.stopForCopy()
		c.advance(time.Minute)
		c.wantStatus("uid-db", "Running app#0:StoppedForCopy")
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.server.failRequests(unreachable)
		for round := range 3 { // a crash would be followed by a back-off
			restart()
			c.settle()
			if !c.isRunning("uid-db") {
				c.t.Fatalf("the Pod stays down after backup %d", round)
			}
			restart = c.stopForCopy()
		}
		c.restart()
		c.advance(serverWaitAtStartup + 5*time.Second)
		if !c.isRunning("uid-db") {
			t.Error("the Pod stays down after the agent's restart")
		}
	})
}

func TestFrozenContainerFailsNoProbe(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startDatabase(func(p *corev1.Pod) {
			probe := &corev1.Probe{ProbeHandler: execOf("true"), PeriodSeconds: 1, FailureThreshold: 1}
			p.Spec.Containers[0].ReadinessProbe, p.Spec.Containers[0].LivenessProbe = probe, probe
		})
		thaw, err := c.engine.Freeze(c.t.Context(), dataClaim, 10*time.Second)
		if err != nil {
			c.t.Fatal(err)
		}
		for range 20 {
			c.advance(time.Second)
			c.wantStatus("uid-db", "Running app#0:Ready")
		}
		if err := thaw(); !errors.Is(err, runtime.ErrThawed) {
			t.Errorf("a freeze beyond its limit ends with %v", err)
		}
	})
}

// A Move cancels the claim's backup, whose stop may end only after that of the Move has begun.
func TestP13PodStaysStoppedUntilItsLastStopEnds(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startDatabase(func(*corev1.Pod) {})
		endFirst := c.stopForCopy()
		c.stopForCopy()
		endFirst()
		c.settle()
		c.wantStatus("uid-db", "Running app#0:StoppedForCopy")
	})
}
