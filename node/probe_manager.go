package node

import (
	"context"
	"fmt"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
)

// probeManager starts and stops the probers of one Pod's containers. It belongs to the Pod's worker.
type probeManager struct {
	*workerDeps
	publish func(probeResult)        // passes a result to the worker; called from the probers' goroutines
	running map[string]runningProbes // by container ID
	probers sync.WaitGroup
}

// runningProbes holds the cancel functions for one container instance's probes.
type runningProbes struct {
	stopAll      context.CancelFunc
	stopLiveness context.CancelFunc // stops the startup and liveness probes, which can restart the container
}

// sync starts the probes of every running instance and stops the probes of all other instances. While a Pod is
// terminating, only its readiness probes keep running: startup and liveness probes could only restart a container that
// is about to exit.
func (m *probeManager) sync(ctx context.Context, d desiredState, o *observedState) {
	wanted := map[string]bool{}
	for c := range containers(d.Pod) {
		last := o.latest(c.Name)
		if last == nil || !last.alive() || last.ID == "" || !hasProbes(c) && last.HealthCheck == nil || o.Removed {
			continue
		}
		wanted[last.ID] = true
		if _, started := m.running[last.ID]; !started {
			m.start(ctx, d.Pod, o, c, last)
		}
		if d.terminating() || o.ShuttingDown {
			m.running[last.ID].stopLiveness()
		}
	}
	for id := range m.running {
		if !wanted[id] {
			m.stop(id)
		}
	}
}

// start starts the probes of a container instance.
func (m *probeManager) start(
	ctx context.Context, pod *corev1.Pod, o *observedState, c *corev1.Container, inst *containerInstance,
) {
	ctx, stopAll := context.WithCancel(ctx)
	livenessCtx, stopLiveness := context.WithCancel(ctx)
	m.running[inst.ID] = runningProbes{stopAll: stopAll, stopLiveness: stopLiveness}
	p := &prober{
		rt:            m.rt,
		execSlots:     m.execSlots,
		recorder:      m.recorder,
		pod:           pod,
		target:        o.targetOf(pod, c, inst.ID),
		started:       inst.Started,
		startupPassed: o.healthOf(inst).Started,
		publish:       m.publish,
	}
	p.mountedSecrets = func() []*corev1.Secret { return m.files.SecretsOf(p.pod) }
	m.probers.Go(func() { p.run(ctx, livenessCtx) })
}

// stop stops the probes of one container instance, if it has any.
func (m *probeManager) stop(id string) {
	if p, ok := m.running[id]; ok {
		p.stopAll()
		delete(m.running, id)
	}
}

func hasProbes(c *corev1.Container) bool {
	return c.StartupProbe != nil || c.ReadinessProbe != nil || c.LivenessProbe != nil
}

// targetOf returns where probes and hooks reach a container instance.
func (o *observedState) targetOf(pod *corev1.Pod, c *corev1.Container, id string) probeTarget {
	t := probeTarget{Container: c, ID: id, Options: optionsOf(pod, c.Name)}
	if inst := o.instanceByID(id); inst != nil {
		t.Env, t.HiddenEnv, t.ImageCheck = inst.Env, inst.HiddenEnv, inst.HealthCheck
	}
	switch {
	case o.Sandbox.IP.IsValid():
		t.IP = o.Sandbox.IP.String()
	case len(o.HostIPs) > 0:
		t.IP = o.HostIPs[0]
	}
	return t
}

// applyProbeResult updates a container instance's health from a probe's result. Results of earlier instances are
// ignored.
func applyProbeResult(d desiredState, o *observedState, r probeResult) {
	h := &o.container(r.Container).Health
	if h.ID != r.ID {
		return
	}
	switch r.Kind {
	case readiness:
		h.Probed = true
		h.Ready = r.Err == nil
		return
	case startup:
		if h.Started {
			return // a server has since reported the container as started
		}
		h.Started = r.Err == nil
	case liveness:
		h.Live = h.Live || r.Err == nil
	}
	if r.Err != nil && !d.terminating() {
		h.Restart = restartForFailedProbe(r)
	}
}

// restartForFailedProbe returns the reason to restart a container whose startup or liveness probe has failed.
func restartForFailedProbe(r probeResult) *restartReason {
	return &restartReason{
		Message:     fmt.Sprintf(messageProbeRestart, r.Container, strings.ToLower(string(r.Kind))),
		EventAction: actionProbeRestart,
		Grace:       r.Grace,
	}
}
