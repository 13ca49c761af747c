package node

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/status"
	"github.com/mainstay-cluster/mainstay/node/volumetask"
)

// restartWithTasks restarts the agent with a runner. The server does not serve the details of tasks.
func (c *cluster) restartWithTasks(hasRestic func() bool) {
	c.tasks = volumetask.New(volumetask.Config{
		Node:      "n1",
		Servers:   nodeproto.NewWithTransport(c.server, "http://server"),
		Runtime:   c.engine,
		HasRestic: hasRestic,
		Log:       slog.New(slog.DiscardHandler),
	})
	c.restart()
}

// change changes the server's state and completes its polls.
func (s *server) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	s.wake()
}

func TestResticIsNoticedWithoutRestart(t *testing.T) {
	inCluster(t, func(c *cluster) {
		var installed atomic.Bool
		c.restartWithTasks(installed.Load)
		n := c.node()
		if !object.HasFeature(n, object.FeatureVolumeTasks) || object.HasFeature(n, object.FeatureRestic) {
			t.Errorf("features %q without restic", n.Status.DeclaredFeatures)
		}
		installed.Store(true)
		c.advance(nodeStatusInterval + routineReportInterval)
		if n := c.node(); !object.HasFeature(n, object.FeatureRestic) {
			t.Errorf("features %q with restic", n.Status.DeclaredFeatures)
		}
	})
}

func TestPodStartsAsSoonAsItsClaimIsNoLongerHeld(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.restartWithTasks(nil)
		c.server.change(func() { c.server.tasks = []nodeproto.TaskRef{{UID: "move", Step: object.StepFinish}} })
		c.server.bind(aPod("db", withClaim))
		c.advance(time.Minute)
		for tried := c.starts("app"); c.starts("app") == tried; { // the longest back-off begins
			c.advance(100 * time.Millisecond)
		}
		c.server.change(func() { c.server.tasks, c.server.config = nil, boundClaim("pv") })
		c.settle()
		c.wantStatus("uid-db", "Running app#0:Ready")
	})
}

func TestStatusFlushWaitsForDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer()
		s.failRequests(unreachable)
		m := status.NewManager("n1", nodeproto.NewWithTransport(s, "http://server"), slog.New(slog.DiscardHandler))
		go m.Run(t.Context())
		m.SetAllVolumes([]string{"pv"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if m.Flush(ctx) == nil {
			t.Error("flush returned although no server is reachable")
		}
		s.failRequests(nil)
		if err := m.Flush(t.Context()); err != nil || len(s.reports) == 0 || s.reports[0].AllVolumes == nil {
			t.Errorf("error %v, reports %+v, want the list of volumes", err, s.reports)
		}
	})
}
