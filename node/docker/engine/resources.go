package engine

import (
	"strings"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

const (
	// These translate cores into the kernel's shares and quotas, as Kubernetes does.
	sharesPerCPU = 1024
	maxShares    = 262144
	milli        = 1000
	quotaPeriod  = 100_000 // µs
	minQuota     = 1_000   // µs
	// EngineShares is the CPU weight that the engine gives a container by default.
	EngineShares = 1024
	NoAmount     = "none"
	ResizedMark  = "_resized_"
)

// DockerResources translates requests and limits. Without a request, the limit is used in its place. The CPU period is
// always set, because the engine then rejects `docker update --cpus`. No later update could undo that command.
func DockerResources(r corev1.ResourceRequirements) container.Resources {
	out := container.Resources{CPUPeriod: quotaPeriod}
	if cpu, ok := r.Limits[corev1.ResourceCPU]; ok && !cpu.IsZero() { // as in Kubernetes, zero is no limit
		out.CPUQuota = max(minQuota, cpu.MilliValue()*quotaPeriod/milli)
		out.CPUShares = cpuShares(cpu.MilliValue())
	}
	if cpu, ok := r.Requests[corev1.ResourceCPU]; ok {
		out.CPUShares = cpuShares(cpu.MilliValue())
	}
	if memory, ok := r.Limits[corev1.ResourceMemory]; ok {
		out.Memory = memory.Value()
		out.MemorySwap = memory.Value() // no swap in addition to the memory limit
	}
	return out
}

// SizeSuffix returns the end of the name of a container that was resized to r.
func SizeSuffix(r corev1.ResourceRequirements) string {
	var parts []string
	for _, name := range podspec.ResizableResources() {
		for _, list := range []corev1.ResourceList{r.Requests, r.Limits} {
			if amount, set := list[name]; set {
				parts = append(parts, amount.String())
			} else {
				parts = append(parts, NoAmount)
			}
		}
	}
	return ResizedMark + strings.Join(parts, "_")
}

// cpuShares returns the shares for a request, or 0 for the engine's default. Containers compete directly with all
// others on the host, so a lower weight would starve them. The default stays unset: with cgroup v2, runc before 1.3.2
// converts 1024 shares to a weight of 39 instead of 100.
func cpuShares(milliCPU int64) int64 {
	if milliCPU <= milli {
		return 0
	}
	return min(maxShares, milliCPU*sharesPerCPU/milli)
}
