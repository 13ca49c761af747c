package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/node/events"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// maxConcurrentExecs bounds how many probe commands run concurrently: each costs the engine a process.
const maxConcurrentExecs = 10

// probeKind is the type of a probe.
type probeKind string

const (
	startup   probeKind = "Startup"
	readiness probeKind = "Readiness"
	liveness  probeKind = "Liveness"
)

// probeResult is a probe's result, once a threshold is reached.
type probeResult struct {
	ID        string // container ID
	Container string
	Kind      probeKind
	Err       error  // why the probe failed; nil if it succeeded
	Grace     *int64 // the probe's terminationGracePeriodSeconds
}

// prober runs the probes of one container instance: startup first, then readiness and liveness at the same time.
type prober struct {
	rt             runtime.Runtime
	execSlots      chan struct{} // one token per running command
	recorder       *events.Recorder
	pod            *corev1.Pod
	target         probeTarget
	mountedSecrets func() []*corev1.Secret // may be nil
	started        time.Time               // when the container instance started
	startupPassed  bool                    // the startup probe succeeded before the agent restarted
	triedLiveness  bool                    // belongs to the readiness probe's goroutine
	publish        func(probeResult)       // may be called from any goroutine
}

// run probes until ctx is done, the startup probe has failed, or nothing is left to probe. The startup and liveness
// probes stop when livenessCtx is done.
func (p *prober) run(ctx, livenessCtx context.Context) {
	c := p.target.Container
	if c.StartupProbe != nil && !p.startupPassed && !p.probeLoop(livenessCtx, startup, c.StartupProbe) {
		return
	}
	var wg sync.WaitGroup
	if probe := p.target.readinessProbe(); probe != nil {
		wg.Go(func() { p.probeLoop(ctx, readiness, probe) })
	}
	if c.LivenessProbe != nil {
		wg.Go(func() { p.probeLoop(livenessCtx, liveness, c.LivenessProbe) })
	}
	wg.Wait()
}

// probeLoop runs one probe. A startup probe stops after its first result, a liveness probe when it has failed, and a
// readiness probe only when ctx is done. probeLoop reports whether the last result was a success.
func (p *prober) probeLoop(ctx context.Context, kind probeKind, probe *corev1.Probe) bool {
	wait := time.Until(p.started.Add(time.Duration(probe.InitialDelaySeconds) * time.Second))
	if wait > 0 && !backoff.Sleep(ctx, wait) {
		return false
	}
	count := thresholdCounter{
		successThreshold: max(1, int(probe.SuccessThreshold)),
		failureThreshold: max(1, int(probe.FailureThreshold)),
	}
	interval := time.Duration(max(1, probe.PeriodSeconds)) * time.Second
	period := time.NewTicker(interval)
	defer period.Stop()
	warm := p.target.warmUpOf(kind, interval)
	for {
		err := p.probeAndRecord(ctx, kind, probe, warm.expectsFailure(time.Since(p.started)))
		if kind == readiness && err == nil {
			p.tryLiveness(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return false
		case warm != nil && err == nil:
			warm = nil
			period.Reset(interval)
		case warm != nil:
			period.Reset(warm.delay(time.Since(p.started)))
		}
		if !errors.As(err, new(probeUnknown)) && count.add(err) {
			p.publish(probeResult{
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

// tryLiveness runs the liveness probe once when the container first becomes ready, so that a rollout need not wait for
// its schedule. A failure restarts nothing.
func (p *prober) tryLiveness(ctx context.Context) {
	c := p.target.Container
	if c.LivenessProbe == nil || p.triedLiveness {
		return
	}
	p.triedLiveness = true
	if p.probeAndRecord(ctx, liveness, c.LivenessProbe, false) == nil {
		p.publish(probeResult{ID: p.target.ID, Container: c.Name, Kind: liveness})
	}
}

// thresholdCounter counts consecutive successes or failures.
type thresholdCounter struct {
	successThreshold int // consecutive successes needed
	failureThreshold int // consecutive failures needed
	streak           int // length of the current streak
	failing          bool
}

// add counts one outcome and reports whether a threshold is reached.
func (t *thresholdCounter) add(err error) bool {
	if failing := err != nil; failing != t.failing {
		t.failing = failing
		t.streak = 0
	}
	t.streak++
	if t.failing {
		return t.streak >= t.failureThreshold
	}
	return t.streak >= t.successThreshold
}

// probeAndRecord runs the probe once and records a failure as an Event, unless it is expected.
func (p *prober) probeAndRecord(ctx context.Context, kind probeKind, probe *corev1.Probe, isExpected bool) error {
	start := time.Now()
	err := p.probeOnce(ctx, probe)
	if errors.As(err, new(probeWarning)) {
		p.recordWarning("ProbeWarning", fmt.Sprintf(messageProbeWarning, kind, err))
		return nil
	}
	if err == nil || errors.As(err, new(probeUnknown)) {
		return err
	}
	if p.rt.FrozenSince(p.target.ID, start) {
		return probeUnknown{err}
	}
	if kind != readiness && probe.Exec == nil && conntrackFull(p.rt) {
		return probeUnknown{errConntrackFull}
	}
	if ctx.Err() == nil && !isExpected {
		p.recordWarning("Unhealthy", fmt.Sprintf(messageProbeFailed, kind, err))
	}
	return err
}

// probeOnce runs the probe once, within its timeout.
func (p *prober) probeOnce(ctx context.Context, probe *corev1.Probe) error {
	timeout := probeTimeout(probe)
	errTimeout := fmt.Errorf(messageProbeTimeout, timeout)
	if probe.Exec != nil {
		return p.execProbe(ctx, probe.Exec.Command, timeout, errTimeout)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	err := runNetworkProbe(ctx, probe.ProbeHandler, p.target)
	if err == nil || ctx.Err() == nil || errors.As(err, new(probeUnknown)) || errors.As(err, new(probeWarning)) {
		return err
	}
	return context.Cause(ctx)
}

// execProbe runs a probe's command once an exec slot is free. It returns errTimeout if the command takes too long.
func (p *prober) execProbe(ctx context.Context, command []string, timeout time.Duration, errTimeout error) error {
	select {
	case p.execSlots <- struct{}{}:
		defer func() { <-p.execSlots }()
	case <-time.After(timeout):
		return probeUnknown{errTimeout}
	case <-ctx.Done():
		return probeUnknown{context.Cause(ctx)}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, execStartTimeout+timeout, errTimeout)
	defer cancel()
	err := runExecProbe(ctx, p.rt, func() (int, []byte, error) {
		code, output, err := p.rt.Probe(ctx, p.target.ID, p.target.expand(command), timeout)
		if code != 0 { // otherwise nobody reads it
			output = p.redactOutput(output)
		}
		return code, output, err
	})
	if errors.Is(err, runtime.ErrProbeTimeout) && !errors.As(err, new(probeUnknown)) {
		return errTimeout
	}
	return err
}

func (p *prober) recordWarning(reason, message string) {
	p.recorder.Warning(p.pod, p.target.Container.Name, reason, message)
}

// minHidden is the length from which a hidden variable is removed from the output of a probe.
const minHidden = 4

// redactOutput removes secret values, and their parts, from what a probe's command has printed. It takes the variables
// from the container, because their Secrets may have changed since, or were sent to an earlier agent.
func (p *prober) redactOutput(output []byte) []byte {
	var mounted []*corev1.Secret
	if p.mountedSecrets != nil {
		mounted = p.mountedSecrets()
	}
	values := events.SecretValues(p.pod, p.target.Container, p.target.Env, mounted)
	for _, pair := range p.target.HiddenEnv {
		if value := valueOf(pair); len(value) >= minHidden {
			values = append(values, value)
		}
	}
	return []byte(redact.Parts(string(output), values...))
}
