package host

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// OOM scores, with Kubernetes' values. When the host runs out of memory, the kernel kills high scores first.
const (
	SandboxOOMScore    = -998
	GuaranteedOOMScore = -997
	bestEffortOOMScore = 1000
)

// nodeCritical is the PriorityClass of Pods that are killed last, whatever their resources.
const nodeCritical = "system-node-critical"

// oomScore returns a container's OOM score on a host with the given bytes of memory. Guaranteed Pods are killed last
// and BestEffort Pods first. In between, the score falls with the share of the host's memory that is requested.
func oomScore(p *corev1.Pod, c *corev1.Container, hostMemory int64) int {
	switch class := qos.ComputePodQOS(p); {
	case class == corev1.PodQOSGuaranteed || p.Spec.PriorityClassName == nodeCritical:
		return GuaranteedOOMScore
	case class == corev1.PodQOSBestEffort:
		return bestEffortOOMScore
	}
	request := c.Resources.Requests.Memory().Value()
	if podstatus.IsSidecar(c) { // a sidecar must not be killed before every app container
		smallest := slices.MinFunc(p.Spec.Containers, func(a, b corev1.Container) int {
			return a.Resources.Requests.Memory().Cmp(*b.Resources.Requests.Memory())
		})
		request = max(request, smallest.Resources.Requests.Memory().Value())
	}
	perMille := int(min(request, hostMemory) * bestEffortOOMScore / hostMemory)
	// Even a Guaranteed container that uses all memory must rank below the result.
	return min(max(bestEffortOOMScore-perMille, bestEffortOOMScore+GuaranteedOOMScore), bestEffortOOMScore-1)
}

// OOMScorer holds the facts about the host that OOM scores depend on.
type OOMScorer struct {
	memory   int64 // bytes
	minScore int   // the lowest score with which a container can start
}

// NewOOMScorer examines this host. A negative score needs CAP_SYS_RESOURCE outside of any user namespace. Hosts that
// are themselves containers often lack that capability. The engine runs on the same host, so the agent's bounding set
// shows whether the engine has that capability.
func NewOOMScorer() (OOMScorer, error) {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return OOMScorer{}, os.NewSyscallError("sysinfo", err)
	}
	scorer := OOMScorer{memory: int64(info.Totalram) * int64(info.Unit)}
	capable, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SYS_RESOURCE, 0, 0, 0)
	uidMap, _ := os.ReadFile("/proc/self/uid_map")
	if capable == 1 && slices.Equal(strings.Fields(string(uidMap)), []string{"0", "0", "4294967295"}) {
		scorer.minScore = SandboxOOMScore
	}
	return scorer, nil
}

// Score returns a container's OOM score, clamped to what the host allows.
func (h OOMScorer) Score(p *corev1.Pod, c *corev1.Container) int {
	return h.Clamp(oomScore(p, c, h.memory))
}

// Clamp raises a score to the lowest one that the host allows.
func (h OOMScorer) Clamp(score int) int { return max(h.minScore, score) }
