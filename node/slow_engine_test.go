package node

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func TestSlowEngineIsNotPullFailure(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.Method == "EnsureImage" {
				return fmt.Errorf("inspect image: %w", runtime.ErrUnresponsive)
			}
			return nil
		})
		c.server.bind(aPod("web"))
		c.advance(10 * time.Minute)
		c.wantStatus("uid-web", "Pending app#0:ContainerCreating")
		got := c.server.status("uid-web").ContainerStatuses[0].State.Waiting.Message
		if !strings.Contains(got, "slow") {
			t.Errorf("message = %q, want one that calls the engine slow", got)
		}
		c.engine.Intercept(nil)
		c.advance(runtime.RetryBackoff.Max + time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
	})
}

func TestSlowEngineStillRunsPods(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Intercept(func(ctx context.Context, _ runtimetest.Call) error {
			backoff.Sleep(ctx, 15*time.Second)
			return context.Cause(ctx)
		})
		c.server.bind(aPod("web"))
		reported := false
		for range 180 {
			c.advance(time.Second)
			reported = reported || conditionOf(c.node(), conditionEngine) == corev1.ConditionFalse
		}
		c.wantStatus("uid-web", "Running app#0:Ready")
		if !reported {
			t.Error("the node never said that its engine is slow")
		}
	})
}

// Servers consider a node lost if it does not poll soon after its registration.
func TestSlowEngineDoesNotDelayFirstPoll(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.stop()
		c.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "Configure" {
				backoff.Sleep(ctx, 30*time.Second)
			}
			return context.Cause(ctx)
		})
		before := c.polls()
		c.start()
		c.advance(35 * time.Second) // the agent applies the saved range first
		if c.polls() == before {
			t.Error("the agent has not polled")
		}
	})
}
