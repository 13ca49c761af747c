package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/wakeup"
)

const (
	// postEvictionDelay gives the kernel time to account for what an evicted Pod has freed, before the next Pod is
	// chosen.
	postEvictionDelay = 2 * time.Second
	// evictionPollInterval is how often the agent checks whether an evicted Pod has stopped.
	evictionPollInterval = 200 * time.Millisecond
	// After a pass that evicts nothing, the agent sleeps evictionSleepFactor times as long as the pass took, but at
	// most maxEvictionSleep. A disk that other programs have filled may stay full for months, and measuring Pods is
	// expensive.
	evictionSleepFactor = 20
	maxEvictionSleep    = 2 * time.Minute
)

// evictionManager coordinates the two eviction loops. Disk pressure has a loop of its own, because measuring and
// cleaning a disk can take minutes, and a shortage of memory cannot wait that long.
type evictionManager struct {
	memory   wakeup.Signal // memory or process IDs are low
	disk     wakeup.Signal // a disk is filling up
	evicting chan struct{} // capacity 1: full while a Pod is being evicted
}

func newEvictionManager() evictionManager {
	return evictionManager{
		memory:   wakeup.New(),
		disk:     wakeup.New(),
		evicting: make(chan struct{}, 1),
	}
}

// observePressure records a measurement and wakes the eviction loops and workers that must act on it. The caller holds
// mu.
func (a *agent) observePressure(available runtime.Availability, now time.Time) {
	s := &a.state.Pressure
	s.observe(available, now)
	if slices.ContainsFunc(s.Actionable(), isMemoryOrPIDShortage) {
		a.evictions.memory.Send()
	}
	if a.cfg.Eviction.NeedsCleanup(available) {
		a.evictions.disk.Send()
	}
	isOver := func(e recentEviction) bool {
		return e.shortage.HasRoomFor(e.freed, available) || s.pressureMessage(e.shortage.Signal.Condition(), now) == ""
	}
	opened := a.deps.admission.open(isOver)
	withdrawn := a.deps.moveRequests.withdraw(s.HasEnded)
	if opened || withdrawn {
		for _, w := range a.workers {
			w.wake.Send()
		}
	}
}

func isDiskShortage(s eviction.Shortage) bool        { return s.Signal.OnDisk() }
func isMemoryOrPIDShortage(s eviction.Shortage) bool { return !s.Signal.OnDisk() }

// runMemoryEviction evicts Pods while memory or process IDs are low, until ctx is done.
func (a *agent) runMemoryEviction(ctx context.Context) error {
	return a.runEvictionLoop(ctx, a.evictions.memory, func() bool {
		return a.evictOnePod(ctx, isMemoryOrPIDShortage, (*podWorker).measureMemoryAndPIDs)
	})
}

// runDiskEviction cleans up when a disk fills, and evicts Pods if that is not enough, until ctx is done.
func (a *agent) runDiskEviction(ctx context.Context) error {
	return a.runEvictionLoop(ctx, a.evictions.disk, func() bool {
		if err := a.garbageCollect(ctx); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("the disk is filling up, and garbage collection failed", "err", err)
		}
		return a.evictOnePod(ctx, isDiskShortage, (*podWorker).measureDisk)
	})
}

// runEvictionLoop runs pass whenever wake has a token, and again after each pass that reports an eviction.
func (a *agent) runEvictionLoop(ctx context.Context, wake wakeup.Signal, pass func() (evicted bool)) error {
	select {
	case <-ctx.Done():
	case <-a.deps.released:
	}
	for wake.Wait(ctx) {
		start := time.Now()
		if pass() {
			backoff.Sleep(ctx, postEvictionDelay)
			wake.Send()
			continue
		}
		backoff.Sleep(ctx, min(evictionSleepFactor*time.Since(start), maxEvictionSleep))
	}
	return nil
}

// measureShortages measures the node and returns the shortages that call for an eviction now and that include selects.
func (a *agent) measureShortages(ctx context.Context, include func(eviction.Shortage) bool) []eviction.Shortage {
	info, err := a.engineInfo(ctx)
	if err != nil {
		return nil // runNodeStatusSync reports engine errors
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.state.Pressure.observe(info.Available, time.Now())
	return slices.DeleteFunc(a.state.Pressure.Actionable(), func(s eviction.Shortage) bool { return !include(s) })
}

// evictOnePod evicts at most one Pod for a shortage that include selects, and reports whether it evicted a Pod. It
// returns when the Pod has stopped. At a default threshold, it only asks the servers to move a Pod. A running build
// goes first, and counts as a Pod.
func (a *agent) evictOnePod(
	ctx context.Context,
	include func(eviction.Shortage) bool,
	measure func(*podWorker, context.Context) eviction.Candidate,
) bool {
	shortages := a.measureShortages(ctx, include)
	if len(shortages) == 0 {
		return false
	}
	if a.cfg.Builds != nil && a.cfg.Builds.Yield(ctx, shortages[0]) {
		return true
	}
	var candidates []eviction.Candidate
	for _, w := range a.allWorkers() {
		if w.evictable() {
			candidates = append(candidates, measure(w, ctx))
		}
	}
	select {
	case <-ctx.Done():
		return false
	case a.evictions.evicting <- struct{}{}:
		defer func() { <-a.evictions.evicting }()
	}
	// Measuring and waiting took time. Pods may have terminated in the meantime, so the shortage may be over.
	terminated := func(c eviction.Candidate) bool { return !a.workerByUID(c.Pod.UID).evictable() }
	candidates = slices.DeleteFunc(candidates, terminated)
	shortages = a.measureShortages(ctx, include)
	for _, shortage := range shortages {
		if shortage.IsDefault() {
			continue
		}
		if decision, ok := a.cfg.Eviction.ChoosePod(shortage, candidates); ok {
			a.evictPod(ctx, shortage, decision)
			return true
		}
	}
	for _, shortage := range shortages {
		if shortage.IsDefault() && a.requestMove(shortage, candidates) {
			return false
		}
	}
	if len(shortages) > 0 {
		a.deps.recorder.nodeEvent(corev1.EventTypeWarning, "EvictionWouldNotHelp", fmt.Sprintf(
			"The node is low on %s, but evicting the Pods that can leave would not free enough to help",
			shortages[0].Signal.Resource()))
	}
	return false
}

// evictPod evicts the chosen Pod, and waits until the Pod has stopped or the stop has timed out.
func (a *agent) evictPod(ctx context.Context, shortage eviction.Shortage, decision eviction.Decision) {
	w := a.workerByUID(decision.Pod.UID)
	if w == nil {
		return
	}
	a.deps.admission.close(recentEviction{
		shortage: shortage,
		freed:    decision.Frees,
		spared:   a.workloadsBesides(decision.Pod),
	})
	a.reportNodeStatus(urgent) // servers must learn of the pressure before they replace the Pod
	a.deps.recorder.nodeEvent(corev1.EventTypeWarning, "EvictionThresholdMet",
		fmt.Sprintf("Attempting to reclaim %s", shortage.Signal.Resource()))
	a.deps.metrics.evictions.WithLabelValues(string(shortage.Signal)).Inc()
	w.log.Warn("pod evicted",
		"signal", shortage.Signal, "available", shortage.Available, "threshold", shortage.Threshold)
	w.post(func(in *inbox) {
		in.evicted = evictionRequest{Message: decision.Message, Grace: decision.Grace, DisruptedAt: time.Now()}
	})
	ctx, cancel := context.WithTimeout(ctx, decision.Grace+stopSlack)
	defer cancel()
	for backoff.Sleep(ctx, evictionPollInterval) {
		if a.workerByUID(decision.Pod.UID) == nil || podStopped(w.snapshot()) {
			return
		}
	}
}

// workloadsBesides returns the workloads that run on the node, except that of a Pod.
func (a *agent) workloadsBesides(pod *corev1.Pod) map[types.NamespacedName]bool {
	others := map[types.NamespacedName]bool{}
	for _, w := range a.allWorkers() {
		if other := w.snapshot(); other.Status.Phase == corev1.PodRunning {
			others[workloadOf(other)] = true
		}
	}
	delete(others, workloadOf(pod))
	return others
}

// podStopped reports whether a Pod has terminated, and neither its containers nor its sandbox are still running.
func podStopped(pod *corev1.Pod) bool {
	sandbox := podstatus.PodCondition(pod, corev1.PodReadyToStartContainers)
	return podstatus.PodFinished(pod) && len(runningIDs(pod)) == 0 && sandbox.Status != corev1.ConditionTrue
}

// runningIDs returns the engine's IDs of a Pod's running containers, by name.
func runningIDs(pod *corev1.Pod) map[string]string {
	ids := map[string]string{}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if s.State.Running != nil {
			ids[s.Name] = strings.TrimPrefix(s.ContainerID, containerIDPrefix)
		}
	}
	return ids
}

// evictable reports whether the Pod is still active and is not already being removed. w may be nil.
func (w *podWorker) evictable() bool {
	if w == nil || w.isEvicted() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.terminating && !w.finished && !podstatus.PodFinished(w.pod)
}

// measureMemoryAndPIDs measures the Pod's memory and processes.
func (w *podWorker) measureMemoryAndPIDs(ctx context.Context) eviction.Candidate {
	c := eviction.Candidate{Pod: w.snapshot(), Memory: map[string]int64{}}
	for name, id := range runningIDs(c.Pod) {
		sample, err := w.rt.ContainerUsage(ctx, id)
		if err != nil {
			w.log.Debug("cannot measure usage", "container", name, "err", err)
			continue
		}
		c.Memory[name] = int64(sample.Memory)
		c.Processes += int64(sample.Processes)
	}
	return c
}

// measureDisk measures the Pod's disk usage.
func (w *podWorker) measureDisk(ctx context.Context) eviction.Candidate {
	c := eviction.Candidate{Pod: w.snapshot()}
	ctx, cancel := context.WithTimeout(ctx, diskCheckTimeout)
	defer cancel()
	var err error
	if c.Disk, err = w.rt.DiskUse(ctx, c.Pod); err != nil { // a partial measurement is still useful
		w.log.Debug("cannot measure disk usage", "err", err)
	}
	return c
}
