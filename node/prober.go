package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// maxExecs bounds how many probe commands run at once: each costs the engine a process.
const maxExecs = 10

// probeKind is what a probe decides.
type probeKind string

const (
	startup   probeKind = "Startup"
	readiness probeKind = "Readiness"
	liveness  probeKind = "Liveness"
)

// result is a probe's verdict, once a threshold is reached.
type result struct {
	ID        string // of the attempt
	Container string
	Kind      probeKind
	Err       error  // why the probe failed; nil if it succeeded
	Grace     *int64 // the probe's terminationGracePeriodSeconds
}

// prober runs the probes of one attempt: startup first, then readiness and liveness at the same time.
type prober struct {
	rt       runtime.Runtime
	execs    chan struct{} // one token per running command
	recorder *recorder
	pod      *corev1.Pod
	target   target
	started  time.Time    // when the attempt began to run
	passed   bool         // the startup probe succeeded under an earlier agent
	publish  func(result) // may be called from any goroutine
}

// run probes until ctx ends, the startup probe has failed, or nothing is left to probe. The startup and liveness probes
// stop when the context vital ends.
func (p *prober) run(ctx, vital context.Context) {
	c := p.target.Container
	if c.StartupProbe != nil && !p.passed && !p.loop(vital, startup, c.StartupProbe) {
		return
	}
	var wg sync.WaitGroup
	if c.ReadinessProbe != nil {
		wg.Go(func() { p.loop(ctx, readiness, c.ReadinessProbe) })
	}
	if c.LivenessProbe != nil {
		wg.Go(func() { p.loop(vital, liveness, c.LivenessProbe) })
	}
	wg.Wait()
}

// loop runs one probe. A startup probe ends with its first verdict, a liveness probe when it has failed, a readiness
// probe only with ctx. loop reports whether the last verdict was good.
func (p *prober) loop(ctx context.Context, kind probeKind, probe *corev1.Probe) bool {
	wait := time.Until(p.started.Add(time.Duration(probe.InitialDelaySeconds) * time.Second))
	if wait > 0 && !pause(ctx, wait) {
		return false
	}
	count := tally{good: max(1, int(probe.SuccessThreshold)), bad: max(1, int(probe.FailureThreshold))}
	period := time.NewTicker(time.Duration(max(1, probe.PeriodSeconds)) * time.Second)
	defer period.Stop()
	for {
		err := p.try(ctx, kind, probe)
		if ctx.Err() != nil {
			return false
		}
		if !errors.As(err, new(undecided)) && count.add(err) {
			p.publish(result{
				ID:        p.target.ID,
				Container: p.target.Container.Name,
				Kind:      kind,
				Err:       err,
				Grace:     probe.TerminationGracePeriodSeconds,
			})
			if kind == startup || kind == liveness && err != nil {
				return err == nil
			}
		}
		select {
		case <-ctx.Done():
			return false
		case <-period.C:
		}
	}
}

// tally counts consecutive successes or failures.
type tally struct {
	good    int // success threshold
	bad     int // failure threshold
	run     int // length of the current streak
	failing bool
}

// add counts one outcome and reports whether there is a verdict.
func (t *tally) add(err error) bool {
	if failing := err != nil; failing != t.failing {
		t.failing = failing
		t.run = 0
	}
	t.run++
	if t.failing {
		return t.run >= t.bad
	}
	return t.run >= t.good
}

// try runs the probe once and records a failure as an Event.
func (p *prober) try(ctx context.Context, kind probeKind, probe *corev1.Probe) error {
	err := p.check(ctx, probe)
	if errors.As(err, new(doubtful)) {
		p.record("ProbeWarning", fmt.Sprintf("%s probe warning: %s", kind, err))
		return nil
	}
	if err == nil || errors.As(err, new(undecided)) {
		return err
	}
	if kind != readiness && probe.Exec == nil && deaf(ctx, p.rt) {
		return undecided{errDeaf}
	}
	if ctx.Err() == nil {
		p.record("Unhealthy", fmt.Sprintf("%s probe failed: %s", kind, err))
	}
	return err
}

// check runs the probe once, within its timeout.
func (p *prober) check(ctx context.Context, probe *corev1.Probe) error {
	timeout := probeTimeout(probe)
	late := fmt.Errorf("no answer within %s", timeout)
	if probe.Exec != nil {
		return p.exec(ctx, probe.Exec.Command, timeout, late)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, late)
	defer cancel()
	err := check(ctx, probe.ProbeHandler, p.target)
	if err == nil || ctx.Err() == nil || errors.As(err, new(undecided)) || errors.As(err, new(doubtful)) {
		return err
	}
	return context.Cause(ctx)
}

// exec runs a probe's command once an exec slot is free. It returns late if the command takes too long.
func (p *prober) exec(ctx context.Context, command []string, timeout time.Duration, late error) error {
	select {
	case p.execs <- struct{}{}:
		defer func() { <-p.execs }()
	case <-time.After(timeout):
		return undecided{late}
	case <-ctx.Done():
		return undecided{context.Cause(ctx)}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, execStart+timeout, late)
	defer cancel()
	err := checkExec(ctx, p.rt, func() (int, []byte, error) { return p.rt.Probe(ctx, p.target.ID, command, timeout) })
	if errors.Is(err, runtime.ErrProbeTimeout) && !errors.As(err, new(undecided)) {
		return late
	}
	return err
}

func (p *prober) record(reason, message string) {
	p.recorder.warning(p.pod, p.target.Container.Name, reason, message)
}
