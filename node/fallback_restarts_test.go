package node

import (
	"context"
	"log/slog"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// replaceAgentByFallback stops the agent, and runs a Fallback until the next call of stop.
func (c *cluster) replaceAgentByFallback() {
	c.stop()
	fallback := Fallback{
		Runtime:        c.engine,
		Restart:        c.restartExited,
		DataDir:        c.dir,
		IsAgentRunning: func() bool { return false },
		Log:            slog.New(slog.DiscardHandler),
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- fallback.Run(ctx) }()
	c.stop = func() {
		cancel()
		if err := <-done; err != nil {
			c.t.Error(err)
		}
	}
}

func (c *cluster) restartExited(ctx context.Context, id string, attempt, retries int) error {
	pods, err := c.engine.Pods(ctx)
	for _, p := range pods {
		if len(p.Containers) == 0 || p.Containers[0].ID != id {
			continue
		}
		spec := p.Pod.Spec.Containers[0].DeepCopy()
		spec.VolumeMounts = nil // they are kept
		return c.engine.StartContainer(ctx, p.Sandbox, runtime.ContainerConfig{
			Pod:       p.Pod,
			Container: spec,
			Command:   spec.Command,
			Args:      spec.Args,
			Attempt:   attempt,
			Retries:   retries,
			Restarts:  id,
		})
	}
	return err
}

func TestP5FallbackRestartsByPolicy(t *testing.T) {
	restart := func(policy string) func(*corev1.Pod) {
		return withOptions("app", dockeropts.ContainerOptions{Restart: policy})
	}
	crash := func(c *cluster, id string) { c.engine.Kill(id, 1) }
	exit := func(c *cluster, id string) { c.engine.Kill(id, 0) }
	reboot := func(c *cluster, _ string) { c.engine.Reboot() }
	stop := func(c *cluster, id string) { _ = c.engine.StopContainer(c.t.Context(), id, time.Second) }
	for name, tc := range map[string]struct {
		change func(*corev1.Pod)
		fault  func(c *cluster, id string)
		want   int // restarts after three faults
	}{
		"always":            {restart(""), exit, 3},
		"on-failure":        {restart("on-failure"), crash, 3},
		"on-failure:2":      {restart("on-failure:2"), crash, 2},
		"no failure":        {restart("on-failure"), exit, 0},
		"no":                {restart("no"), crash, 0},
		"stopped by hand":   {restart(""), stop, 0},
		"no sandbox":        {restart(""), reboot, 0},
		"needs new network": {withNetAdmin, crash, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.bind(aPod("p", tc.change, restartingInPlace))
				c.settle()
				c.replaceAgentByFallback()
				for range 3 {
					tc.fault(c, c.containerID("uid-p", "app"))
					c.advance(3 * time.Second)
				}
				if got := c.starts("app") - 1; got != tc.want {
					t.Errorf("%d restarts, want %d", got, tc.want)
				}
			})
		})
	}
}

func TestFallbackBacksOffAndTheAgentCountsItsRestarts(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("p", withScript("sleep 2; exit 1"), restartingInPlace))
		c.settle()
		c.replaceAgentByFallback()
		c.advance(time.Minute)
		if starts := c.starts("app"); starts < 8 || starts > 10 {
			t.Errorf("%d starts in a minute", starts)
		}
		c.restart()
		if got := c.server.status("uid-p").ContainerStatuses[0].RestartCount; int(got) != c.starts("app")-1 {
			t.Errorf("the restart count is %d after %d starts", got, c.starts("app"))
		}
	})
}

// P13: a move may have sealed the volume. The container had crashed before, so no signal tells that it must not start.
func TestFallbackKeepsPodStoppedForCopy(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startDatabase(func(p *corev1.Pod) {
			restartingInPlace(p)
			withScript("sleep 1; exit 1")(p)
		})
		c.advance(45 * time.Second) // within a back-off
		c.stopForCopy()
		starts := c.starts("app")
		c.replaceAgentByFallback()
		c.advance(2 * time.Minute)
		if got := c.starts("app") - starts; got > 0 {
			t.Errorf("%d restarts", got)
		}
	})
}
