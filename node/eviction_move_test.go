package node

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func (c *cluster) useDefaultThresholds() {
	c.eviction = eviction.Defaults()
	c.restart()
}

func (c *cluster) wantMoveRequests(want map[string]bool) {
	c.t.Helper()
	for name, wanted := range want {
		pod := &corev1.Pod{Status: c.server.status(types.UID("uid-" + name))}
		if got := podstatus.PodCondition(pod, podstatus.MoveRequested).Status == corev1.ConditionTrue; got != wanted {
			c.t.Errorf("a move of %s is requested: %t, want %t", name, got, wanted)
		}
	}
}

func TestP18DefaultThresholdOnlyRequestsMoves(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.useDefaultThresholds()
		c.startPodUsing("db", 900)
		c.startPodUsing("web", 300)
		c.startPodUsing("tiny", 1)
		c.engine.SetAvailability(roomWith(littleMemory))
		c.advance(25 * time.Second)
		c.wantMoveRequests(map[string]bool{"db": false, "web": false})
		c.advance(10 * time.Minute)
		c.wantMoveRequests(map[string]bool{"db": true, "web": true, "tiny": false})
		c.startPodUsing("new", 1)
		c.wantStatus("uid-new", "Running app#0:Ready")

		c.engine.SetAvailability(roomWith(plenty))
		c.advance(2 * nodeStatusInterval)
		c.wantMoveRequests(map[string]bool{"db": false, "web": false})
		c.wantCalls("StopContainer")
		got := object.NodeCondition(c.node(), corev1.NodeMemoryPressure)
		if got.Reason != nodestate.ReasonShortageEnded {
			t.Errorf("after the shortage: %+v", got)
		}
	})
}

func TestAdmissionLetsRolloutsAndThenTheEvictedWorkloadStart(t *testing.T) {
	of := func(workload, hash string) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			p.GenerateName = workload + "-" + hash + "-"
			p.Labels = map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: hash}
		}
	}
	inCluster(t, func(c *cluster) {
		c.startPodUsing("db", 300, of("db", "a"))
		c.startPodUsing("web", 1, of("web", "a"))
		c.engine.SetAvailability(roomWith(littleMemory))
		c.advance(time.Minute)
		c.server.bind(aPod("next-db", of("db", "a")), aPod("next-web", of("web", "b")))
		c.advance(time.Minute)
		c.wantStatus("uid-next-db", "Pending app#0:ContainerCreating")
		c.wantStatus("uid-next-web", "Running app#0:Ready")
		c.engine.SetAvailability(roomWith(plenty))
		c.advance(2 * nodeStatusInterval)
		c.wantStatus("uid-next-db", "Running app#0:Ready")
	})
}

func TestP18ImageGCKeepsTheImageOfARollback(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.useDefaultThresholds()
		c.stop()
		c.pullImages("app:ancient")
		c.advance(rollbackWindow)
		c.pullImages("app:previous")
		c.engine.SetAvailability(roomWith(fullDisk))
		c.start()
		c.advance(10 * time.Minute)
		c.wantCalls("RemoveUnusedImage", "app:ancient")
		c.engine.SetAvailability(roomWith(func(r *runtime.Availability) { r.ImageFS.Space.Free = gibi }))
		c.advance(time.Minute)
		c.wantCalls("RemoveUnusedImage", "app:ancient", "app:previous")
	})
}
