package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// This file applies the Docker options of containers: see dockeropts.ContainerOptions.

const (
	labelLimits      = "mainstay.dev/limits"       // limitOptions as JSON, if any is set
	labelHealthCheck = "mainstay.dev/health-check" // the image's runtime.HealthCheck as JSON, if the container uses it

)

// applyOptions applies the options that need nothing but the container's configuration.
func (d *containerDefaults) applyOptions(
	cfg runtime.ContainerConfig, config *container.Config, hostConfig *container.HostConfig,
) {
	o := &cfg.Options
	applyProcessOptions(o, config, hostConfig)
	applyDeviceOptions(o, hostConfig)
	config.Healthcheck.Test = append(config.Healthcheck.Test, cfg.HiddenEnv...)
	for name, value := range o.Labels {
		if !dockeropts.IsReservedLabel(name) {
			config.Labels[name] = value
		}
	}
	maps.Copy(config.Labels, composeLabels(cfg.Pod, cfg.Container.Name))
	if cfg.Retries > 0 {
		config.Labels[engine.LabelRetries] = strconv.Itoa(cfg.Retries)
	}
	if o.OOMScoreAdj != nil {
		hostConfig.OomScoreAdj = d.oom.Clamp(*o.OOMScoreAdj)
	}
	if o.PidsLimit > 0 && (d.limits.PIDs <= 0 || o.PidsLimit < d.limits.PIDs) { // the node's limit protects the host
		config.Labels[labelPIDs] = strconv.FormatInt(o.PidsLimit, 10)
		hostConfig.PidsLimit = &o.PidsLimit
	}
	if _, isSet := o.Ulimits["nofile"]; isSet || o.Plain {
		hostConfig.Ulimits = nil
	}
	for _, name := range slices.Sorted(maps.Keys(o.Ulimits)) {
		l := o.Ulimits[name]
		hostConfig.Ulimits = append(hostConfig.Ulimits, &container.Ulimit{Name: name, Soft: l.Soft, Hard: l.Hard})
	}
	hostConfig.MemorySwappiness = o.MemorySwappiness
	if limits := newLimitOptions(o); limits != (limitOptions{}) {
		config.Labels[labelLimits] = engine.JSONLabel(limits)
		limits.apply(&hostConfig.Resources)
	}
}

func applyProcessOptions(o *dockeropts.ContainerOptions, config *container.Config, hostConfig *container.HostConfig) {
	if o.Init {
		hostConfig.Init = new(true)
	}
	if o.NoEntrypoint {
		config.Entrypoint = []string{} // nil would mean the image's
	}
	config.StopSignal = cmp.Or(o.StopSignal, config.StopSignal)
	if o.StopSeconds != nil {
		config.StopTimeout = new(int(*o.StopSeconds))
	}
	hostConfig.GroupAdd = append(hostConfig.GroupAdd, o.Groups...)
	hostConfig.Tmpfs = o.Tmpfs
	// The sandbox would do for most sysctls, but it starts before the Pod's network interface exists.
	hostConfig.Sysctls = o.Sysctls
	if o.Domainname != "" { // the engine replaces Config.Domainname by the sandbox's
		hostConfig.Sysctls = map[string]string{"kernel.domainname": o.Domainname}
		maps.Copy(hostConfig.Sysctls, o.Sysctls)
	}
}

func applyDeviceOptions(o *dockeropts.ContainerOptions, hostConfig *container.HostConfig) {
	hostConfig.DeviceCgroupRules = o.DeviceCgroupRules
	for _, d := range o.Devices {
		if !path.IsAbs(d.Host) {
			request := container.DeviceRequest{Driver: "cdi", DeviceIDs: []string{d.Host}}
			hostConfig.DeviceRequests = append(hostConfig.DeviceRequests, request)
			continue
		}
		hostConfig.Devices = append(hostConfig.Devices, container.DeviceMapping{
			PathOnHost:        d.Host,
			PathInContainer:   cmp.Or(d.Path, d.Host),
			CgroupPermissions: cmp.Or(d.Permissions, "rwm"),
		})
	}
	for _, r := range o.DeviceRequests {
		if r.Count == 0 && len(r.IDs) == 0 {
			r.Count = -1 // all
		}
		if len(r.Capabilities) == 0 {
			r.Capabilities = []string{"gpu"}
		}
		hostConfig.DeviceRequests = append(hostConfig.DeviceRequests, container.DeviceRequest{
			Driver:       r.Driver,
			Count:        r.Count,
			DeviceIDs:    r.IDs,
			Capabilities: [][]string{r.Capabilities},
			Options:      r.Options,
		})
	}
}

// applyImageOptions applies the options that depend on the image.
func (cm *containerManager) applyImageOptions(
	ctx context.Context, cfg runtime.ContainerConfig, config *container.Config,
) error {
	dropsCommand := cfg.Options.NoCommand && len(config.Entrypoint) == 0
	usesHealthCheck := cfg.Options.HealthCheck != nil && cfg.Container.ReadinessProbe == nil
	if !dropsCommand && !usesHealthCheck {
		return nil
	}
	image, err := imageConfigOf(ctx, cm.engine, cfg)
	if err != nil {
		return err
	}
	if dropsCommand { // the engine ignores the image's command if an entrypoint is given
		config.Entrypoint = image.entrypoint
	}
	if check := imageHealthCheck(image.healthCheck); usesHealthCheck && check != nil {
		config.Labels[labelHealthCheck] = engine.JSONLabel(check)
	}
	return nil
}

// imageHealthCheck translates an image's HEALTHCHECK. It returns nil if the image has none, or has disabled it.
func imageHealthCheck(h *container.HealthConfig) *runtime.HealthCheck {
	if h == nil || len(h.Test) < 2 || h.Test[0] != "CMD" && h.Test[0] != "CMD-SHELL" {
		return nil
	}
	command := h.Test[1:]
	if h.Test[0] == "CMD-SHELL" {
		command = append([]string{"/bin/sh", "-c"}, command...)
	}
	return &runtime.HealthCheck{
		Command:       command,
		Interval:      h.Interval,
		Timeout:       h.Timeout,
		StartPeriod:   h.StartPeriod,
		StartInterval: h.StartInterval,
		Retries:       h.Retries,
	}
}

// describeOptions sets the fields of d that applyOptions and applyImageOptions have stored in a container.
func describeOptions(d *runtime.Container, config *container.Config) {
	_, d.HiddenEnv = engine.LabelsAndHiddenEnv(config)
	d.Retries, _ = strconv.Atoi(config.Labels[engine.LabelRetries])
	if text := config.Labels[labelHealthCheck]; text != "" && json.Unmarshal([]byte(text), &d.HealthCheck) != nil {
		d.HealthCheck = nil
	}
}

// applyLogOptions changes the limits in a result of withLogLimits.
func applyLogOptions(o *dockeropts.ContainerOptions, log container.LogConfig) {
	if o.LogMaxSize > 0 {
		log.Config["max-size"] = strconv.FormatInt(o.LogMaxSize, 10)
	}
	if o.LogMaxFiles > 0 {
		log.Config["max-file"] = strconv.Itoa(max(2, o.LogMaxFiles)) // see withLogLimits
	}
}

// shmSize returns the size of a Pod's /dev/shm, or 0 for the engine's default.
func shmSize(p *corev1.Pod) (size int64) {
	for c := range podspec.Containers(&p.Spec) {
		o, _ := dockeropts.ContainerOptionsOf(p.Annotations, c.Name) // the container's start reports errors
		size = max(size, o.ShmSize)
	}
	return size
}

// limitOptions are the options that `docker update` can change. A label holds them, so that drift correction and
// resizing keep them.
type limitOptions struct {
	Swap        int64  `json:"swap,omitempty"`
	Reservation int64  `json:"reservation,omitempty"`
	Shares      int64  `json:"shares,omitempty"`
	CPUSet      string `json:"cpuSet,omitempty"`
}

func newLimitOptions(o *dockeropts.ContainerOptions) limitOptions {
	return limitOptions{o.MemorySwap, o.MemoryReservation, o.CPUShares, o.CPUSet}
}

func limitOptionsOf(labels map[string]string) (l limitOptions) {
	if text := labels[labelLimits]; text != "" && json.Unmarshal([]byte(text), &l) != nil {
		return limitOptions{}
	}
	return l
}

// apply changes a result of DockerResources.
func (l limitOptions) apply(out *container.Resources) {
	out.CPUShares = cmp.Or(l.Shares, out.CPUShares)
	out.CpusetCpus = l.CPUSet
	out.MemoryReservation = l.Reservation
	if out.Memory > 0 && (l.Swap == -1 || l.Swap > out.Memory) {
		out.MemorySwap = l.Swap
	}
}
