package docker

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/object"
)

// OOM scores, with Kubernetes' values. When the host runs out of memory, the kernel kills high scores first.
const (
	sandboxOOM    = -998
	guaranteedOOM = -997
	bestEffortOOM = 1000
)

// nodeCritical is the PriorityClass of Pods that are killed last, whatever their resources.
const nodeCritical = "system-node-critical"

// oomScore returns a container's OOM score on a host with the given bytes of memory. Guaranteed Pods are killed last
// and BestEffort Pods first. In between, the score falls with the share of the host's memory that is requested.
func oomScore(p *corev1.Pod, c *corev1.Container, hostMemory int64) int {
	switch class := qos.ComputePodQOS(p); {
	case class == corev1.PodQOSGuaranteed || p.Spec.PriorityClassName == nodeCritical:
		return guaranteedOOM
	case class == corev1.PodQOSBestEffort:
		return bestEffortOOM
	}
	request := c.Resources.Requests.Memory().Value()
	if object.Sidecar(c) { // a sidecar must not be killed before every app container
		smallest := slices.MinFunc(p.Spec.Containers, func(a, b corev1.Container) int {
			return a.Resources.Requests.Memory().Cmp(*b.Resources.Requests.Memory())
		})
		request = max(request, smallest.Resources.Requests.Memory().Value())
	}
	perMille := int(min(request, hostMemory) * bestEffortOOM / hostMemory)
	// Even a Guaranteed container that uses all memory must rank below the result.
	return min(max(bestEffortOOM-perMille, bestEffortOOM+guaranteedOOM), bestEffortOOM-1)
}

// oomHost holds the facts about the host that OOM scores depend on.
type oomHost struct {
	memory int64 // bytes
	lowest int   // the lowest score with which a container can start
}

// findOOMHost examines this host. A negative score needs CAP_SYS_RESOURCE outside of any user namespace, which hosts
// that are containers themselves often lack. The engine runs on the same host, so it has what the agent could have.
func findOOMHost() (oomHost, error) {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return oomHost{}, os.NewSyscallError("sysinfo", err)
	}
	host := oomHost{memory: int64(info.Totalram) * int64(info.Unit)}
	capable, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SYS_RESOURCE, 0, 0, 0)
	users, _ := os.ReadFile("/proc/self/uid_map")
	if capable == 1 && slices.Equal(strings.Fields(string(users)), []string{"0", "0", "4294967295"}) {
		host.lowest = sandboxOOM
	}
	return host, nil
}

// score returns a container's OOM score, as far as the host allows it.
func (h oomHost) score(p *corev1.Pod, c *corev1.Container) int {
	return max(h.lowest, oomScore(p, c, h.memory))
}
