package docker

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestDeviceOptionsGetDockersDefaults(t *testing.T) {
	var got container.HostConfig
	applyDeviceOptions(&dockeropts.ContainerOptions{
		Devices: []dockeropts.Device{{Host: "example.com/gpu=0"}},
		DeviceRequests: []dockeropts.DeviceRequest{
			{},
			{Driver: "nvidia", IDs: []string{"1"}, Capabilities: []string{"video"}},
		},
	}, &got)
	want := []container.DeviceRequest{
		{Driver: "cdi", DeviceIDs: []string{"example.com/gpu=0"}},
		{Count: -1, Capabilities: [][]string{{"gpu"}}},
		{Driver: "nvidia", DeviceIDs: []string{"1"}, Capabilities: [][]string{{"video"}}},
	}
	if diff := cmp.Diff(want, got.DeviceRequests); diff != "" {
		t.Error(diff)
	}
}

func TestPidsLimitCannotExceedTheNodes(t *testing.T) {
	cm := &containerManager{
		engine:   &engine.Client{},
		defaults: &containerDefaults{limits: host.ProcessLimits{PIDs: 100}},
	}
	p := pod("pids")
	for option, want := range map[int64]int64{-1: 100, 50: 50, 200: 100} {
		cfg := runtime.ContainerConfig{Pod: p, Container: &p.Spec.Containers[0]}
		cfg.Options.PidsLimit = option
		config, hostConfig, err := cm.containerConfig(runtime.Sandbox{}, cfg, containerMounts{})
		check(t, err)
		if *hostConfig.PidsLimit != want || pidsLimitOf(config.Labels) != want {
			t.Errorf("pidsLimit %d gives %d, want %d", option, *hostConfig.PidsLimit, want)
		}
	}
}
