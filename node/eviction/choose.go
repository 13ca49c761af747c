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
	// Every Pod has a few small files. Evicting it for them would free next to nothing.
	minBytes  = 1 << 20
	minInodes = 100
)

// Critical reports whether a Pod is never evicted to relieve its node.
func Critical(pod *corev1.Pod) bool { return priority(pod) >= criticalPriority }

func priority(pod *corev1.Pod) int32 { return ptr.Deref(pod.Spec.Priority, 0) }

// Candidate is a Pod that has not ended, with what it uses. Whatever was not measured is zero.
type Candidate struct {
	Pod       *corev1.Pod
	Memory    map[string]int64 // the working set in bytes, by container
	Processes int64
	Disk      runtime.DiskUse
}

// uses returns how much of the scarce resource an eviction would free.
func (c Candidate) uses(s Shortage) (total int64) {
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

// worthEvicting returns the least that a Pod must use to be evicted for a signal.
func worthEvicting(signal Signal) int64 {
	switch signal.Resource() {
	case corev1.ResourceEphemeralStorage:
		return minBytes
	case resourceInodes:
		return minInodes
	default:
		return 1
	}
}

// Verdict says which Pod to evict, and how.
type Verdict struct {
	Pod     *corev1.Pod
	Message string        // in the kubelet's words
	Grace   time.Duration // zero: stop it at once
}

// ranked is a candidate with its usage beyond its request, which may be negative.
type ranked struct {
	Candidate
	excess int64
}

// Choose returns the Pod to evict for a shortage. ok is false if evictions would not help, because all Pods together
// use too little to end the shortage or even to double what is available. Other programs have caused it then.
func (s Settings) Choose(short Shortage, candidates []Candidate) (v Verdict, ok bool) {
	var pods []ranked
	var total uint64
	for _, c := range candidates {
		used := c.uses(short)
		if Critical(c.Pod) || used < worthEvicting(short.Signal) {
			continue
		}
		request := resourcehelper.PodRequests(c.Pod, resourcehelper.PodResourcesOptions{})[short.Signal.Resource()]
		pods = append(pods, ranked{Candidate: c, excess: used - request.Value()})
		total += uint64(used)
	}
	if len(pods) == 0 || total < min(short.Threshold-short.Available, short.Available) {
		return Verdict{}, false
	}
	first := slices.MinFunc(pods, evictedBefore)
	return Verdict{Pod: first.Pod, Message: explain(short, first.Candidate), Grace: s.grace(short, first.Pod)}, true
}

// evictedBefore orders Pods as the kubelet does: those that use more than they request come first, then those with a
// lower priority, then those with more usage beyond their request.
func evictedBefore(a, b ranked) int {
	if (a.excess > 0) != (b.excess > 0) {
		return cmp.Compare(b.excess, a.excess)
	}
	return cmp.Or(
		cmp.Compare(priority(a.Pod), priority(b.Pod)),
		cmp.Compare(b.excess, a.excess),
		cmp.Compare(a.Pod.UID, b.Pod.UID),
	)
}

// grace returns how long an evicted Pod has to stop.
func (s Settings) grace(short Shortage, pod *corev1.Pod) time.Duration {
	if !short.Soft {
		return 0
	}
	seconds := ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)
	if s.MaxPodGrace >= 0 {
		seconds = min(seconds, int64(s.MaxPodGrace))
	}
	return time.Duration(seconds) * time.Second
}

// explain returns the message for the Pod's status. It names the containers that use more than they request.
func explain(s Shortage, c Candidate) string {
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
