package volumetask

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	// stopCheckInterval is how often the nodes of a Move check that its Pods are still stopped for a reason.
	stopCheckInterval = 2 * time.Second
	// stopWait is how long a request for the last pass waits for the Pods to stop. It fits into responseTimeout.
	stopWait = 5 * time.Second
)

var errPodsStopping = errors.New("the Pods have not stopped yet")

// podStop identifies a time in which no Pod of a claim runs. It is safe for concurrent use.
type podStop struct{ id atomic.Value }

// current returns the ID of the stop, or "" if Pods may be running. No ID is used twice.
func (s *podStop) current() string {
	id, _ := s.id.Load().(string)
	return id
}

// await is like current, but waits up to stopWait for a stop.
func (s *podStop) await(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	for {
		id := s.current()
		if id != "" || !backoff.Sleep(ctx, releaseInterval) {
			return id
		}
	}
}

// mustStopPods reports whether this node is the source of a last pass.
func (w *worker) mustStopPods() bool {
	return w.job.Task.InLastPass() && w.job.Task.Spec.SourceNode == w.runner.cfg.Node
}

// keepPodsStopped stops the claim's Pods for as long as the leader confirms that the task holds the claim. Starting
// them again is always safe: the volume cannot be sealed while they exist.
func (w *worker) keepPodsStopped(ctx context.Context) {
	var confirmations sync.WaitGroup
	defer confirmations.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	confirmations.Go(func() { w.confirmHold(ctx, cancel) })
	restart, err := w.job.stopPods(ctx, w.job.claim())
	if err != nil {
		return // ctx has ended
	}
	w.task.stop.id.Store(rand.Text())
	<-ctx.Done()
	w.task.stop.id.Store("")
	restart()
}

// confirmHold calls release when the task no longer holds its claim, or no leader has said so for maxStall.
func (w *worker) confirmHold(ctx context.Context, release func()) {
	silence := time.AfterFunc(maxStall, func() {
		w.job.Log.Warn("no server confirms the move, so its Pods are no longer kept stopped")
		release()
	})
	defer silence.Stop()
	for backoff.Sleep(ctx, stopCheckInterval) {
		details, err := w.runner.fetch(ctx, w.task)
		switch {
		case err != nil:
		case details.Task.HoldsClaim():
			silence.Reset(maxStall)
		default:
			release()
		}
	}
}

// watchLastPass reports a last pass that makes no progress, so that the servers undo the stop. It runs beside the
// worker, which may hang in a system call, even since an earlier step. The limit doubles each time, so that a pass
// that is only slow completes in the end.
func (w *worker) watchLastPass(ctx context.Context) {
	limit, lastProgress := maxStall, time.Now()
	for backoff.Sleep(ctx, stopCheckInterval) {
		if w.job.advanced.Swap(false) || w.task.currentRef().Step != object.StepStop {
			lastProgress = time.Now()
		}
		if time.Since(lastProgress) >= limit && w.reportStall(ctx, limit) {
			limit = min(2*limit, maxStop)
		}
	}
}

// reportStall returns true if this node has yet to complete a last pass, and the leader now knows that it has stalled.
func (w *worker) reportStall(ctx context.Context, limit time.Duration) bool {
	details, err := w.runner.fetch(ctx, w.task)
	task, node := &details.Task, w.runner.cfg.Node
	if err != nil || !task.InLastPass() || task.Spec.Node != node || task.Status.Completed == object.StepStop {
		return false
	}
	report := nodeproto.VolumeTaskReport{Node: node, Task: w.task.currentRef(), Status: task.Status}
	report.Task.Step = object.StepStop
	report.Status.Error = fmt.Sprintf("the copy made no progress for %s: check the disks of nodes %s and %s",
		limit, task.Spec.SourceNode, node)
	return w.runner.cfg.Servers.ReportVolumeTask(ctx, report) == nil
}
