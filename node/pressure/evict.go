package pressure

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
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

func isDiskShortage(s eviction.Shortage) bool        { return s.Signal.OnDisk() }
func isMemoryOrPIDShortage(s eviction.Shortage) bool { return !s.Signal.OnDisk() }

// runMemoryEviction evicts Pods while memory or process IDs are low, until ctx is done.
func (m *Manager) runMemoryEviction(ctx context.Context) error {
	return m.runEvictionLoop(ctx, m.memoryLow, func() bool {
		return m.evictOnePod(ctx, isMemoryOrPIDShortage, m.measureMemoryAndPIDs)
	})
}

// runDiskEviction cleans up when a disk fills, and evicts Pods if that is not enough, until ctx is done.
func (m *Manager) runDiskEviction(ctx context.Context) error {
	return m.runEvictionLoop(ctx, m.diskFilling, func() bool {
		if err := m.garbageCollect(ctx); err != nil && ctx.Err() == nil {
			m.Log.Warn("the disk is filling up, and garbage collection failed", "err", err)
		}
		return m.evictOnePod(ctx, isDiskShortage, m.measureDisk)
	})
}

// runEvictionLoop runs pass whenever wake has a token, and again after each pass that reports an eviction.
func (m *Manager) runEvictionLoop(ctx context.Context, wake wakeup.Signal, pass func() (evicted bool)) error {
	select {
	case <-ctx.Done():
	case <-m.Released():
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
func (m *Manager) measureShortages(ctx context.Context, include func(eviction.Shortage) bool) []eviction.Shortage {
	info, err := runtime.InfoOf(ctx, m.rt)
	if err != nil {
		return nil // the core reports engine errors
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.observe(info.Available, time.Now())
	return slices.DeleteFunc(m.state.Actionable(), func(s eviction.Shortage) bool { return !include(s) })
}

// evictOnePod evicts at most one Pod for a shortage that include selects, and reports whether it evicted a Pod. It
// returns when the Pod has stopped. At a default threshold, it only asks the servers to move a Pod. A running build
// goes first, and counts as a Pod.
func (m *Manager) evictOnePod(
	ctx context.Context,
	include func(eviction.Shortage) bool,
	measure func(context.Context, *corev1.Pod) eviction.Candidate,
) bool {
	shortages := m.measureShortages(ctx, include)
	if len(shortages) == 0 {
		return false
	}
	if m.reclaim.Builds != nil && m.reclaim.Builds.Yield(ctx, shortages[0]) {
		return true
	}
	var candidates []eviction.Candidate
	for _, pod := range m.Pods() {
		if m.isEvictable(pod.UID) {
			candidates = append(candidates, measure(ctx, pod.Pod))
		}
	}
	select {
	case <-ctx.Done():
		return false
	case m.evicting <- struct{}{}:
		defer func() { <-m.evicting }()
	}
	// Measuring and waiting took time. Pods may have terminated in the meantime, so the shortage may be over.
	terminated := func(c eviction.Candidate) bool { return !m.isEvictable(c.Pod.UID) }
	candidates = slices.DeleteFunc(candidates, terminated)
	shortages = m.measureShortages(ctx, include)
	for _, shortage := range shortages {
		if shortage.IsDefault() {
			continue
		}
		if decision, ok := m.settings.ChoosePod(shortage, candidates); ok {
			m.evictPod(ctx, shortage, decision)
			return true
		}
	}
	for _, shortage := range shortages {
		if shortage.IsDefault() && m.requestMove(shortage, candidates) {
			return false
		}
	}
	if len(shortages) > 0 {
		m.Events.NodeEvent(corev1.EventTypeWarning, "EvictionWouldNotHelp", fmt.Sprintf(
			"The node is low on %s, but evicting the Pods that can leave would not free enough to help",
			shortages[0].Signal.Resource()))
	}
	return false
}

// evictPod evicts the chosen Pod, and waits until the Pod has stopped or the stop has timed out.
func (m *Manager) evictPod(ctx context.Context, shortage eviction.Shortage, decision eviction.Decision) {
	uid := decision.Pod.UID
	if _, exists := m.Pod(uid); !exists {
		return
	}
	m.admission.close(recentEviction{
		shortage: shortage,
		freed:    decision.Frees,
		spared:   m.workloadsBesides(decision.Pod),
	})
	m.ReportNode() // servers must learn of the pressure before they replace the Pod
	m.Events.NodeEvent(corev1.EventTypeWarning, "EvictionThresholdMet",
		fmt.Sprintf("Attempting to reclaim %s", shortage.Signal.Resource()))
	m.evictions.WithLabelValues(string(shortage.Signal)).Inc()
	m.LogFor(decision.Pod).Warn("pod evicted",
		"signal", shortage.Signal, "available", shortage.Available, "threshold", shortage.Threshold)
	m.Evict(uid, checkpoint.Eviction{Message: decision.Message, Grace: decision.Grace, DisruptedAt: time.Now()})
	ctx, cancel := context.WithTimeout(ctx, decision.Grace+runtime.StopSlack)
	defer cancel()
	for backoff.Sleep(ctx, evictionPollInterval) {
		if pod, exists := m.Pod(uid); !exists || podStopped(pod.Pod) {
			return
		}
	}
}

// workloadsBesides returns the workloads that run on the node, except that of a Pod.
func (m *Manager) workloadsBesides(pod *corev1.Pod) map[types.NamespacedName]bool {
	others := map[types.NamespacedName]bool{}
	for _, other := range m.Pods() {
		if other.Status.Phase == corev1.PodRunning {
			others[workloadOf(other.Pod)] = true
		}
	}
	delete(others, workloadOf(pod))
	return others
}

// podStopped reports whether a Pod has terminated, and neither its containers nor its sandbox are still running.
func podStopped(pod *corev1.Pod) bool {
	sandbox := podstatus.PodCondition(pod, corev1.PodReadyToStartContainers)
	return podstatus.PodFinished(pod) && len(runtime.RunningIDs(pod)) == 0 && sandbox.Status != corev1.ConditionTrue
}

// isEvictable reports whether a Pod is still active and is not already being removed.
func (m *Manager) isEvictable(uid types.UID) bool {
	pod, exists := m.Pod(uid)
	isEvicted := m.Checkpoint.Eviction(uid).Message != "" // its phase shows that only once it has stopped
	if !exists || isEvicted {
		return false
	}
	return !pod.IsTerminating && !pod.IsFinished && !podstatus.PodFinished(pod.Pod)
}

// measureMemoryAndPIDs measures the Pod's memory and processes.
func (m *Manager) measureMemoryAndPIDs(ctx context.Context, pod *corev1.Pod) eviction.Candidate {
	c := eviction.Candidate{Pod: pod, Memory: map[string]int64{}}
	for name, id := range runtime.RunningIDs(c.Pod) {
		sample, err := m.rt.ContainerUsage(ctx, id)
		if err != nil {
			m.LogFor(pod).Debug("cannot measure usage", "container", name, "err", err)
			continue
		}
		c.Memory[name] = int64(sample.Memory)
		c.Processes += int64(sample.Processes)
	}
	return c
}

// measureDisk measures the Pod's disk usage.
func (m *Manager) measureDisk(ctx context.Context, pod *corev1.Pod) eviction.Candidate {
	c := eviction.Candidate{Pod: pod}
	ctx, cancel := context.WithTimeout(ctx, diskCheckTimeout)
	defer cancel()
	var err error
	if c.Disk, err = m.rt.DiskUse(ctx, c.Pod); err != nil { // a partial measurement is still useful
		m.LogFor(pod).Debug("cannot measure disk usage", "err", err)
	}
	return c
}
