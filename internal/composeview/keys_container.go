package composeview

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// Docker's defaults for a health check.
const (
	defaultCheckSeconds = 30 // both interval and timeout
	defaultRetries      = 3
)

// readContainer reads the keys that concern only one container.
func (r reader) readContainer(template *corev1.PodTemplateSpec, c *corev1.Container) {
	o, _ := object.ContainerOptionsOf(template.Annotations, c.Name) // validated
	r.set("image", c.Image)
	r.set("pull_policy", strings.ToLower(string(unless(c.ImagePullPolicy, corev1.PullIfNotPresent))))
	r.set("working_dir", c.WorkingDir)
	r.set("tty", c.TTY)
	r.set("stdin_open", c.Stdin)
	r.set("init", o.Init)
	r.set("user", o.User)
	r.set("group_add", o.Groups)
	r.set("domainname", o.Domainname)
	r.set("stop_signal", o.StopSignal)
	grace := ptr.Deref(cmp.Or(o.StopSeconds, template.Spec.TerminationGracePeriodSeconds), defaultStopSeconds)
	if grace != defaultStopSeconds {
		r.set("stop_grace_period", cmp.Or(duration(grace), "0s"))
	}
	r.set("restart", cmp.Or(o.Restart, "always"))
	r.set("logging.options.max-size", size(o.LogMaxSize))
	r.set("logging.options.max-file", o.LogMaxFiles)
	for name, value := range o.Sysctls {
		r.Keys["sysctls."+name] = value
	}
	r.setPorts(c.Ports)
	r.setCommands(c, o)
	r.setHealthCheck(c.ReadinessProbe, o)
	r.setResources(c.Resources.Limits, o)
	r.setSecurity(ptr.Deref(c.SecurityContext, corev1.SecurityContext{}))
	r.readMounts(template, c, o)
}

// setCommands adds the variables, and the commands that may refer to hidden ones.
func (k Keys) setCommands(c *corev1.Container, o object.ContainerOptions) {
	for _, v := range c.Env {
		switch key := "environment." + v.Name; {
		case slices.Contains(o.HiddenEnv, v.Name):
		case v.ValueFrom != nil:
			k[key] = Hidden{}
		default:
			k[key] = unescape(v.Value)
		}
	}
	k.set("entrypoint", words(c.Command, o))
	k.set("command", words(c.Args, o))
	if o.NoEntrypoint {
		k["entrypoint"] = []string{}
	}
	if o.NoCommand {
		k["command"] = []string{}
	}
	hooks := ptr.Deref(c.Lifecycle, corev1.Lifecycle{})
	byKey := map[string]*corev1.LifecycleHandler{"post_start": hooks.PostStart, "pre_stop": hooks.PreStop}
	for key, hook := range byKey {
		if hook != nil && hook.Exec != nil {
			k.set(key+".command", words(hook.Exec.Command, o))
		}
	}
}

func unescape(text string) string { return strings.ReplaceAll(text, "$$", "$") }

func words(command []string, o object.ContainerOptions) (all []string) {
	for _, word := range command {
		if slices.ContainsFunc(o.HiddenEnv, func(name string) bool { return word == "$("+name+")" }) {
			word = redact.Hidden
		}
		all = append(all, unescape(word))
	}
	return all
}

func (k Keys) setHealthCheck(probe *corev1.Probe, o object.ContainerOptions) {
	k.set("healthcheck.disable", o.HealthCheck == nil)
	h := ptr.Deref(o.HealthCheck, object.HealthCheck{})
	if probe != nil && probe.Exec != nil {
		test := words(probe.Exec.Command, o)
		if len(test) == 3 && test[0] == "/bin/sh" && test[1] == "-c" {
			k.set("healthcheck.test", test[2])
		} else {
			k.set("healthcheck.test", append([]string{"CMD"}, test...))
		}
		h.IntervalSeconds = unless(probe.PeriodSeconds, defaultCheckSeconds)
		h.TimeoutSeconds = unless(probe.TimeoutSeconds, defaultCheckSeconds)
		h.Retries = unless(probe.FailureThreshold, defaultRetries)
	}
	k.set("healthcheck.interval", duration(h.IntervalSeconds))
	k.set("healthcheck.timeout", duration(h.TimeoutSeconds))
	k.set("healthcheck.retries", h.Retries)
	k.set("healthcheck.start_period", duration(h.StartPeriodSeconds))
	k.set("healthcheck.start_interval", duration(h.StartIntervalSeconds))
}

func (k Keys) setResources(limits corev1.ResourceList, o object.ContainerOptions) {
	memory := limits.Memory().Value()
	k.set("cpus", float64(limits.Cpu().MilliValue())/1000)
	k.set("mem_limit", size(memory))
	k.set("memswap_limit", size(unless(o.MemorySwap, 2*memory)))
	k.set("mem_reservation", size(o.MemoryReservation))
	k.set("mem_swappiness", o.MemorySwappiness)
	k.set("shm_size", size(o.ShmSize))
	k.set("cpu_shares", o.CPUShares)
	k.set("cpuset", o.CPUSet)
	k.set("pids_limit", o.PidsLimit)
	k.set("oom_score_adj", o.OOMScoreAdj)
	for name, limit := range o.Ulimits {
		if k["ulimits."+name] = limit.Soft; limit.Soft != limit.Hard {
			k["ulimits."+name] = map[string]int64{"soft": limit.Soft, "hard": limit.Hard}
		}
	}
	var devices []string
	for _, d := range o.Devices {
		devices = append(devices, strings.TrimSuffix(d.Host+":"+cmp.Or(d.Path, d.Host)+":"+d.Permissions, ":"))
	}
	k.set("devices", devices)
	k.set("device_cgroup_rules", o.DeviceCgroupRules)
	var requests []Keys
	for _, d := range o.DeviceRequests {
		request := Keys{}
		if request.set("count", d.Count); d.Count+len(d.IDs) == 0 {
			request.set("count", "all")
		}
		request.set("driver", d.Driver)
		request.set("device_ids", d.IDs)
		request.set("capabilities", d.Capabilities)
		request.set("options", d.Options)
		requests = append(requests, request)
	}
	k.set("gpus", requests)
}

func (k Keys) setSecurity(s corev1.SecurityContext) {
	k.set("privileged", ptr.Deref(s.Privileged, false))
	k.set("read_only", ptr.Deref(s.ReadOnlyRootFilesystem, false))
	if s.Capabilities != nil {
		k.set("cap_add", s.Capabilities.Add)
		k.set("cap_drop", s.Capabilities.Drop)
	}
	var options []string
	if !ptr.Deref(s.AllowPrivilegeEscalation, true) {
		options = append(options, "no-new-privileges")
	}
	if p := s.SeccompProfile; p != nil {
		options = append(options, "seccomp="+profileName(string(p.Type), "builtin"))
	}
	if p := s.AppArmorProfile; p != nil {
		name := ptr.Deref(p.LocalhostProfile, profileName(string(p.Type), "docker-default"))
		options = append(options, "apparmor="+name)
	}
	l := ptr.Deref(s.SELinuxOptions, corev1.SELinuxOptions{})
	for _, label := range []string{"user:" + l.User, "role:" + l.Role, "type:" + l.Type, "level:" + l.Level} {
		if !strings.HasSuffix(label, ":") {
			options = append(options, "label="+strings.Replace(label, "type:spc_t", "disable", 1))
		}
	}
	k.set("security_opt", options)
}

// profileName returns Docker's name for a type of profile.
func profileName(profileType, standard string) string {
	if profileType == string(corev1.SeccompProfileTypeUnconfined) {
		return "unconfined"
	}
	return standard
}
