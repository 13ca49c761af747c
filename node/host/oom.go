package host

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// OOM scores. When the host runs out of memory, the kernel kills high scores first.
const (
	SandboxOOMScore    = -998
	GuaranteedOOMScore = -997
	// oomScale is the score that stands for all memory of the host.
	oomScale = 1000
)

// nodeCritical is the PriorityClass of Pods that are killed last, whatever their resources.
const nodeCritical = "system-node-critical"

// oomScore returns a container's OOM score on a host with the given bytes of memory. Guaranteed Pods are killed last
// and those without a request have Docker's 0. In between, the requested memory does not count against a container.
// The order is that of Kubernetes. Its scores are higher, so that every Pod would die before a leaking host process.
func oomScore(p *corev1.Pod, c *corev1.Container, hostMemory int64) int {
	if qos.ComputePodQOS(p) == corev1.PodQOSGuaranteed || p.Spec.PriorityClassName == nodeCritical {
		return GuaranteedOOMScore
	}
	request := c.Resources.Requests.Memory().Value()
	if podstatus.IsSidecar(c) { // a sidecar must not be killed before every app container
		smallest := slices.MinFunc(p.Spec.Containers, func(a, b corev1.Container) int {
			return a.Resources.Requests.Memory().Cmp(*b.Resources.Requests.Memory())
		})
		request = max(request, smallest.Resources.Requests.Memory().Value())
	}
	if request == 0 {
		return 0
	}
	perMille := int(min(request, hostMemory) * oomScale / hostMemory)
	return max(-perMille, GuaranteedOOMScore)
}

// ReplaceOOMScore changes the score of those processes of a cgroup that have the old one.
func ReplaceOOMScore(group string, old, score int) {
	for pid := range CgroupProcesses(group) {
		path := "/proc/" + strconv.Itoa(pid) + "/oom_score_adj"
		if readInt(path) == int64(old) {
			_ = os.WriteFile(path, []byte(strconv.Itoa(score)), 0) // the process may have exited
		}
	}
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
