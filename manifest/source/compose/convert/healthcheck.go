package convert

import (
	"cmp"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// Docker's defaults for a health check.
const (
	defaultIntervalSeconds = 30
	defaultTimeoutSeconds  = 30
	defaultRetries         = 3
)

// setProbeAndHooks converts healthcheck, post_start and pre_stop.
func (b containerBuilder) setProbeAndHooks() {
	b.setHealthCheck()
	postStart, preStop := b.hook("post_start", b.PostStart), b.hook("pre_stop", b.PreStop)
	if postStart != nil || preStop != nil {
		b.container.Lifecycle = &corev1.Lifecycle{PostStart: postStart, PreStop: preStop}
		b.origins["lifecycle.postStart"] = b.key.Child("post_start")
		b.origins["lifecycle.preStop"] = b.key.Child("pre_stop")
	}
}

func (s *service) isHealthCheckDisabled() bool {
	h := s.HealthCheck
	return h != nil && (h.Disable || len(h.Test) > 0 && h.Test[0] == "NONE")
}

// setHealthCheck makes the health check a readiness probe, because Compose does not restart an unhealthy container.
func (b containerBuilder) setHealthCheck() {
	if b.isHealthCheckDisabled() {
		return
	}
	h := ptr.Deref(b.HealthCheck, types.HealthCheckConfig{})
	timing := &dockeropts.HealthCheck{
		StartPeriodSeconds:   seconds(h.StartPeriod),
		StartIntervalSeconds: seconds(h.StartInterval),
	}
	interval, timeout := seconds(h.Interval), seconds(h.Timeout)
	retries := clamp32(int64(ptr.Deref(h.Retries, 0)))
	b.options.HealthCheck = timing
	if len(h.Test) == 0 {
		timing.IntervalSeconds, timing.TimeoutSeconds = interval, timeout
		timing.Retries = retries
		return
	}
	key := b.key.Child("healthcheck", "test")
	if len(h.Test) < 2 {
		b.refuse(object.CodeInvalidValue, key, `must be a string, or a list of "CMD" or "CMD-SHELL" and a command`)
		return
	}
	command := b.words(h.Test, key)[1:]
	if h.Test[0] == "CMD-SHELL" {
		command = slices.Concat([]string{"/bin/sh", "-c"}, command)
	}
	b.origins["readinessProbe"] = b.key.Child("healthcheck")
	b.container.ReadinessProbe = &corev1.Probe{
		ProbeHandler:     corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: command}},
		PeriodSeconds:    cmp.Or(interval, defaultIntervalSeconds),
		TimeoutSeconds:   cmp.Or(timeout, defaultTimeoutSeconds),
		FailureThreshold: cmp.Or(retries, defaultRetries),
	}
}

// secondsUntilUnhealthy returns how long Compose would wait for the slowest container of a Pod to become healthy.
func (p *pod) secondsUntilUnhealthy() (longest int64) {
	for _, s := range p.services {
		if h := s.options.HealthCheck; h != nil {
			interval, retries := h.IntervalSeconds, h.Retries
			if probe := s.container.ReadinessProbe; probe != nil {
				interval, retries = probe.PeriodSeconds, probe.FailureThreshold
			}
			longest = max(longest, int64(h.StartPeriodSeconds)+int64(interval)*int64(retries))
		}
	}
	return longest
}

// hook converts post_start or pre_stop. It returns nil if there is no hook.
func (b containerBuilder) hook(name string, hooks []types.ServiceHook) *corev1.LifecycleHandler {
	if len(hooks) == 0 {
		return nil
	}
	if len(hooks) > 1 {
		b.refuse(object.CodeUnsupportedValue, b.key.Child(name, 1),
			"a service can have only one such hook: join the commands with sh -c")
	}
	command := b.words(hooks[0].Command, b.key.Child(name, 0, "command"))
	return &corev1.LifecycleHandler{Exec: &corev1.ExecAction{Command: command}}
}
