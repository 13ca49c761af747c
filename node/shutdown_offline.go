package node

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// StopPodsWithoutAgent stops all Pods as a shutdown does: with their hooks, signals and grace periods, and critical
// Pods last. No agent may be running.
func StopPodsWithoutAgent(ctx context.Context, rt runtime.Runtime, log *slog.Logger) error {
	pods, err := rt.Pods(ctx)
	if err != nil {
		return err
	}
	deps := newWorkerDeps(&Config{Runtime: rt, Log: log})
	var running []*podWorker
	for _, p := range pods {
		w := newPodWorker(deps, p.Pod)
		w.observed.applyRelist(p)
		if w.observed.anyAlive() {
			running = append(running, w)
		}
	}
	for _, group := range shutdownOrder(running) {
		var stopping errgroup.Group
		for _, w := range group {
			stopping.Go(func() error { return w.stopWithoutAgent(ctx) })
		}
		if err := stopping.Wait(); err != nil {
			return err
		}
	}
	return nil
}

func (w *podWorker) stopWithoutAgent(ctx context.Context) error {
	grace := w.desired.gracePeriod()
	w.log.Info("stopping a pod", "grace", grace)
	if err := w.stopper.killContainers(ctx, w.desired.Pod, w.containersToKill(), time.Now().Add(grace)); err != nil {
		return fmt.Errorf("pod %s/%s: %w", w.ref.Namespace, w.ref.Name, err)
	}
	return nil
}
