package docker

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

func resourceList(cpu, memory string) corev1.ResourceList {
	out := corev1.ResourceList{}
	if cpu != "" {
		out[corev1.ResourceCPU] = resource.MustParse(cpu)
	}
	if memory != "" {
		out[corev1.ResourceMemory] = resource.MustParse(memory)
	}
	return out
}

func TestDockerResources(t *testing.T) {
	for name, tc := range map[string]struct {
		requests, limits corev1.ResourceList
		want             container.Resources
	}{
		"none":          {want: container.Resources{CPUPeriod: 100_000}},
		"small request": {requests: resourceList("20m", "1Gi"), want: container.Resources{CPUPeriod: 100_000}},
		"large request": {requests: resourceList("2", ""), want: container.Resources{
			CPUShares: 2048,
			CPUPeriod: 100_000,
		}},
		"limit": {limits: resourceList("1500m", "64Mi"), want: container.Resources{
			CPUShares:  1536,
			CPUPeriod:  100_000,
			CPUQuota:   150_000,
			Memory:     64 << 20,
			MemorySwap: 64 << 20,
		}},
		"both": {requests: resourceList("100m", ""), limits: resourceList("2", ""), want: container.Resources{
			CPUPeriod: 100_000,
			CPUQuota:  200_000,
		}},
		"zero request": {requests: resourceList("0", ""), limits: resourceList("2", ""), want: container.Resources{
			CPUPeriod: 100_000,
			CPUQuota:  200_000,
		}},
		"tiny": {requests: resourceList("1m", ""), limits: resourceList("1m", ""), want: container.Resources{
			CPUPeriod: 100_000,
			CPUQuota:  1000,
		}},
		"zero": {limits: resourceList("0", "0"), want: container.Resources{CPUPeriod: 100_000}},
		"more than the maximum": {requests: resourceList("1000", ""), want: container.Resources{
			CPUShares: 262144,
			CPUPeriod: 100_000,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			got := engine.DockerResources(corev1.ResourceRequirements{Requests: tc.requests, Limits: tc.limits})
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
