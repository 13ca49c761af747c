package convert

import (
	"cmp"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Docker's defaults for a health check.
const (
	defaultIntervalSeconds = 30
	defaultTimeoutSeconds  = 30
	defaultRetries         = 3
)

// setProbeAndHooks converts healthcheck, post_start and pre_stop.
func (c *converter) setProbeAndHooks(s *service) {
	c.setHealthCheck(s)
	postStart, preStop := c.hook(s, "post_start", s.PostStart), c.hook(s, "pre_stop", s.PreStop)
	if postStart != nil || preStop != nil {
		s.container.Lifecycle = &corev1.Lifecycle{PostStart: postStart, PreStop: preStop}
		s.origins["lifecycle.postStart"] = s.key.Child("post_start")
		s.origins["lifecycle.preStop"] = s.key.Child("pre_stop")
	}
}

func (s *service) isHealthCheckDisabled() bool {
	h := s.HealthCheck
	return h != nil && (h.Disable || len(h.Test) > 0 && h.Test[0] == "NONE")
}

// setHealthCheck makes the health check a readiness probe, because Compose does not restart an unhealthy container.
func (c *converter) setHealthCheck(s *service) {
	if s.isHealthCheckDisabled() {
		return
	}
	h := ptr.Deref(s.HealthCheck, types.HealthCheckConfig{})
	timing := &object.HealthCheck{
		StartPeriodSeconds:   seconds(h.StartPeriod),
		StartIntervalSeconds: seconds(h.StartInterval),
	}
	interval, timeout := seconds(h.Interval), seconds(h.Timeout)
	retries := clamp32(int64(ptr.Deref(h.Retries, 0)))
	s.options.HealthCheck = timing
	if len(h.Test) == 0 {
		timing.IntervalSeconds, timing.TimeoutSeconds = interval, timeout
		timing.Retries = retries
		return
	}
	key := s.key.Child("healthcheck", "test")
	if len(h.Test) < 2 || h.Test[0] != "CMD" && h.Test[0] != "CMD-SHELL" {
		c.refuse(object.CodeInvalidValue, key, `must be a string, or a list of "CMD" or "CMD-SHELL" and a command`)
		return
	}
	command := c.words(s, h.Test, key)[1:]
	if h.Test[0] == "CMD-SHELL" {
		command = slices.Concat([]string{"/bin/sh", "-c"}, command)
	}
	s.origins["readinessProbe"] = s.key.Child("healthcheck")
	s.container.ReadinessProbe = &corev1.Probe{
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
func (c *converter) hook(s *service, name string, hooks []types.ServiceHook) *corev1.LifecycleHandler {
	if len(hooks) == 0 {
		return nil
	}
	if len(hooks) > 1 {
		c.refuse(object.CodeUnsupportedValue, s.key.Child(name, 1),
			"a service can have only one such hook: join the commands with sh -c")
	}
	command := c.words(s, hooks[0].Command, s.key.Child(name, 0, "command"))
	return &corev1.LifecycleHandler{Exec: &corev1.ExecAction{Command: command}}
}
