package eviction

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// criticalPriority is the value of system-cluster-critical, the lower of Kubernetes' two critical classes.
	criticalPriority = 2_000_000_000
	// Every Pod has a few small files. Evicting a Pod because of those files would free next to nothing.
	minBytes  = 1 << 20
	minInodes = 100
)

// IsCritical reports whether a Pod is never evicted for node pressure.
func IsCritical(pod *corev1.Pod) bool { return priority(pod) >= criticalPriority }

func priority(pod *corev1.Pod) int32 { return ptr.Deref(pod.Spec.Priority, 0) }

// Candidate is a Pod that has not terminated, with its resource usage. Values that were not measured are zero.
type Candidate struct {
	Pod       *corev1.Pod
	Memory    map[string]int64 // the working set in bytes, by container
	Processes int64
	Disk      runtime.DiskUse
}

// usage returns how much of the scarce resource an eviction would free.
func (c Candidate) usage(s Shortage) (total int64) {
	switch s.Signal {
	case Memory:
		for _, bytes := range c.Memory {
			total += bytes
		}
		return total
	case PIDs:
		return c.Processes
	}
	files := c.Disk.Files[s.device]
	if s.onImages {
		files = files.Plus(c.Disk.Layers)
	}
	if s.Signal.inBytes() {
		return files.Bytes
	}
	return files.Inodes
}

// minUsageToEvict returns the minimum usage at which a Pod may be evicted for a signal.
func minUsageToEvict(signal Signal) int64 {
	switch signal.Resource() {
	case corev1.ResourceEphemeralStorage:
		return minBytes
	case resourceInodes:
		return minInodes
	default:
		return 1
	}
}

// Decision says which Pod to evict, and how.
type Decision struct {
	Pod     *corev1.Pod
	Message string        // the Pod's status message, in the kubelet's words
	Grace   time.Duration // grace period; if zero, the Pod is stopped immediately
	Frees   uint64        // how much of the scarce resource the Pod uses
}

// rankedCandidate is a candidate with its usage minus its request. The difference may be negative.
type rankedCandidate struct {
	Candidate
	excess int64
}

// ChoosePod returns the Pod to evict for a shortage. ok is false if evictions would not help: evicting all Pods would
// neither end the shortage nor double the available amount. In that case, other programs have caused the shortage.
func (s Settings) ChoosePod(shortage Shortage, candidates []Candidate) (v Decision, ok bool) {
	var pods []rankedCandidate
	var total uint64
	for _, c := range candidates {
		used := c.usage(shortage)
		if IsCritical(c.Pod) || used < minUsageToEvict(shortage.Signal) {
			continue
		}
		request := resourcehelper.PodRequests(c.Pod, resourcehelper.PodResourcesOptions{})[shortage.Signal.Resource()]
		pods = append(pods, rankedCandidate{Candidate: c, excess: used - request.Value()})
		total += uint64(used)
	}
	if len(pods) == 0 || total < min(shortage.Threshold-shortage.Available, shortage.Available) {
		return Decision{}, false
	}
	first := slices.MinFunc(pods, evictedBefore)
	return Decision{
		Pod:     first.Pod,
		Message: evictionMessage(shortage, first.Candidate),
		Grace:   s.gracePeriod(shortage, first.Pod),
		Frees:   uint64(first.usage(shortage)),
	}, true
}

// evictedBefore orders Pods as the kubelet does: Pods that use more than they request come first. Ties are broken by
// lower priority, and then by more usage beyond the request.
func evictedBefore(a, b rankedCandidate) int {
	if (a.excess > 0) != (b.excess > 0) {
		return cmp.Compare(b.excess, a.excess)
	}
	return cmp.Or(
		cmp.Compare(priority(a.Pod), priority(b.Pod)),
		cmp.Compare(b.excess, a.excess),
		cmp.Compare(a.Pod.UID, b.Pod.UID),
	)
}

// gracePeriod returns how long an evicted Pod has to stop. One with persistent data gets the time to save it, unless
// the user has set a limit.
func (s Settings) gracePeriod(shortage Shortage, pod *corev1.Pod) time.Duration {
	seconds := ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)
	hasData := slices.ContainsFunc(pod.Spec.Volumes, isPersistent)
	switch {
	case !hasData && (!shortage.Soft || s.MaxPodGrace == 0):
		return 0
	case s.MaxPodGrace > 0:
		seconds = min(seconds, int64(s.MaxPodGrace))
	}
	return time.Duration(seconds) * time.Second
}

func isPersistent(v corev1.Volume) bool {
	return v.PersistentVolumeClaim != nil || v.HostPath != nil || v.NFS != nil
}

// evictionMessage returns the message for the Pod's status. It names the containers that use more than they request.
func evictionMessage(s Shortage, c Candidate) string {
	var message strings.Builder
	scarce := s.Signal.Resource()
	fmt.Fprintf(&message, "The node was low on resource: %s. Threshold quantity: %s, available: %s. ",
		scarce, s.Signal.quantity(s.Threshold), s.Signal.quantity(s.Available))
	var usage map[string]int64
	switch scarce {
	case corev1.ResourceMemory:
		usage = c.Memory
	case corev1.ResourceEphemeralStorage:
		usage = c.Disk.Containers
	}
	for _, container := range slices.Concat(c.Pod.Spec.Containers, c.Pod.Spec.InitContainers) {
		if used, request := usage[container.Name], container.Resources.Requests[scarce]; used > request.Value() {
			fmt.Fprintf(&message, "Container %s was using %s, request is %s, has larger consumption of %s. ",
				container.Name, s.Signal.quantity(uint64(used)), request.String(), scarce)
		}
	}
	return message.String()
}
