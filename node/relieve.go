package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// afterEviction gives the kernel time to account for what an evicted Pod has freed, before the next is chosen.
	afterEviction = 2 * time.Second
	// stoppedEvery is how often the agent checks whether an evicted Pod has stopped.
	stoppedEvery = 200 * time.Millisecond
	// After a pass that evicts nothing, the agent rests futileRest times as long as the pass took, but at most
	// maxFutileRest. A disk that others have filled may stay full for months, and measuring Pods is expensive.
	futileRest    = 20
	maxFutileRest = 2 * time.Minute
)

// relief coordinates the two loops that relieve the node. Disks have their own, because measuring and cleaning them
// can take minutes, and a shortage of memory cannot wait that long.
type relief struct {
	memory chan struct{} // capacity 1: memory or process IDs are short
	disk   chan struct{} // capacity 1: a disk is filling up
	turn   chan struct{} // capacity 1: full while a Pod is being evicted
}

func newRelief() relief {
	return relief{memory: make(chan struct{}, 1), disk: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
}

// notePressure records a measurement and wakes whoever must act on it. The caller holds mu.
func (a *agent) notePressure(room runtime.Room, now time.Time) {
	s := &a.vitals.Strain
	s.note(room, now)
	if slices.ContainsFunc(s.Due(), offDisk) {
		nudge(a.relief.memory)
	}
	if a.cfg.Eviction.NeedsCleanup(room) {
		nudge(a.relief.disk)
	}
	if a.tools.gate.open(func(c corev1.NodeConditionType) bool { return s.under(c, now) == "" }) {
		for _, w := range a.workers {
			nudge(w.wake)
		}
	}
}

func onDisk(s eviction.Shortage) bool  { return s.Signal.OnDisk() }
func offDisk(s eviction.Shortage) bool { return !s.Signal.OnDisk() }

// relieveMemory evicts Pods while memory or process IDs are short, until ctx ends.
func (a *agent) relieveMemory(ctx context.Context) error {
	return a.relieve(ctx, a.relief.memory, func() bool { return a.evictOne(ctx, offDisk, (*worker).processUse) })
}

// relieveDisk cleans up when a disk fills, and evicts Pods if that is not enough, until ctx ends.
func (a *agent) relieveDisk(ctx context.Context) error {
	return a.relieve(ctx, a.relief.disk, func() bool {
		if err := a.cleanUp(ctx); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("the disk is filling up and cannot be cleaned", "err", err)
		}
		return a.evictOne(ctx, onDisk, (*worker).diskUse)
	})
}

// relieve runs pass whenever wake has a token, and again after each pass that reports an eviction.
func (a *agent) relieve(ctx context.Context, wake chan struct{}, pass func() (evicted bool)) error {
	select {
	case <-ctx.Done():
	case <-a.tools.released:
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-wake:
		}
		begun := time.Now()
		if pass() {
			pause(ctx, afterEviction)
			nudge(wake)
			continue
		}
		pause(ctx, min(futileRest*time.Since(begun), maxFutileRest))
	}
}

// shortages measures the node and returns the shortages of one kind that call for an eviction now.
func (a *agent) shortages(ctx context.Context, kind func(eviction.Shortage) bool) []eviction.Shortage {
	info, err := a.info(ctx)
	if err != nil {
		return nil // watchNode reports it
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.vitals.Strain.note(info.Room, time.Now())
	return slices.DeleteFunc(a.vitals.Strain.Due(), func(s eviction.Shortage) bool { return !kind(s) })
}

// evictOne evicts at most one Pod for a shortage of one kind, and reports whether it did. It returns when the Pod has
// stopped.
func (a *agent) evictOne(
	ctx context.Context, kind func(eviction.Shortage) bool, measure func(*worker, context.Context) eviction.Candidate,
) bool {
	if len(a.shortages(ctx, kind)) == 0 {
		return false
	}
	var candidates []eviction.Candidate
	for _, w := range a.all() {
		if w.evictable() {
			candidates = append(candidates, measure(w, ctx))
		}
	}
	select {
	case <-ctx.Done():
		return false
	case a.relief.turn <- struct{}{}:
		defer func() { <-a.relief.turn }()
	}
	// Measuring and waiting took time. Meanwhile, Pods may have ended, and the shortage with them.
	ended := func(c eviction.Candidate) bool { return !a.workerOf(c.Pod).evictable() }
	candidates = slices.DeleteFunc(candidates, ended)
	due := a.shortages(ctx, kind)
	for _, shortage := range due {
		if verdict, ok := a.cfg.Eviction.Choose(shortage, candidates); ok {
			a.evict(ctx, shortage, verdict)
			return true
		}
	}
	if len(due) > 0 {
		a.tools.recorder.aboutNode(corev1.EventTypeWarning, "EvictionWouldNotHelp", fmt.Sprintf(
			"The node is low on %s, but the Pods that may be evicted use too little of it to make a difference",
			due[0].Signal.Resource()))
	}
	return false
}

// workerOf returns a Pod's worker, nil if the Pod has been removed.
func (a *agent) workerOf(pod *corev1.Pod) *worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.workers[pod.UID]
}

// evict carries out a verdict, and waits until the Pod has stopped or should have.
func (a *agent) evict(ctx context.Context, shortage eviction.Shortage, v eviction.Verdict) {
	w := a.workerOf(v.Pod)
	if w == nil {
		return
	}
	a.tools.gate.close(shortage.Signal.Condition())
	a.reportNode(urgent) // servers must learn of the pressure before they replace the Pod
	a.tools.recorder.aboutNode(corev1.EventTypeWarning, "EvictionThresholdMet",
		fmt.Sprintf("Attempting to reclaim %s", shortage.Signal.Resource()))
	a.tools.metrics.evictions.WithLabelValues(string(shortage.Signal)).Inc()
	w.log.Warn("pod evicted",
		"signal", shortage.Signal, "available", shortage.Available, "threshold", shortage.Threshold)
	w.post(func(in *inbox) { in.evicted = evictionOrder{Message: v.Message, Grace: v.Grace, Pressure: time.Now()} })
	ctx, cancel := context.WithTimeout(ctx, v.Grace+stopSlack)
	defer cancel()
	for pause(ctx, stoppedEvery) {
		if a.workerOf(v.Pod) == nil || stopped(w.snapshot()) {
			return
		}
	}
}

// stopped reports whether a Pod has ended, and neither its containers nor its sandbox run any more.
func stopped(pod *corev1.Pod) bool {
	sandbox := object.PodCondition(pod, corev1.PodReadyToStartContainers)
	return object.PodFinished(pod) && len(runningIDs(pod)) == 0 && sandbox.Status != corev1.ConditionTrue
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

// evictable reports whether the Pod is still active and not being removed anyway. w may be nil.
func (w *worker) evictable() bool {
	if w == nil || w.isEvicted() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.unwanted && !w.finished && !object.PodFinished(w.pod)
}

// processUse measures the Pod's memory and processes.
func (w *worker) processUse(ctx context.Context) eviction.Candidate {
	c := eviction.Candidate{Pod: w.snapshot(), Memory: map[string]int64{}}
	for name, id := range runningIDs(c.Pod) {
		sample, err := w.rt.ContainerUsage(ctx, id)
		if err != nil {
			w.log.Debug("usage not measured", "container", name, "err", err)
			continue
		}
		c.Memory[name] = int64(sample.Memory)
		c.Processes += int64(sample.Processes)
	}
	return c
}

// diskUse measures the Pod's files.
func (w *worker) diskUse(ctx context.Context) eviction.Candidate {
	c := eviction.Candidate{Pod: w.snapshot()}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	var err error
	if c.Disk, err = w.rt.DiskUse(ctx, c.Pod); err != nil { // what was counted until then is still in use
		w.log.Debug("disk use not measured", "err", err)
	}
	return c
}
