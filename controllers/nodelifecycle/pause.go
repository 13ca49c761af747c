package nodelifecycle

import (
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// minUnhealthyNodes is the smallest number of NotReady nodes that pauses evictions, because small clusters easily
	// lose half of their nodes. This minimum does not apply if no node is Ready.
	minUnhealthyNodes = 3
	// resumeDelay is how long evictions still wait after a pause ends, because nodes come back one by one when a
	// network partition heals.
	resumeDelay = time.Minute
	// disruptionCacheTTL is how long a count of unreachable nodes is cached. Thousands of nodes may become unreachable
	// within a second, and each needs the count. A stale count is harmless: a node is counted several seconds before it
	// is marked unreachable.
	disruptionCacheTTL = time.Second
)

// disruptionCache caches whether too many nodes are unreachable. The zero value is out of date.
type disruptionCache struct {
	mu        sync.Mutex
	checkedAt time.Time // guarded by mu
	tooMany   bool      // guarded by mu
}

// exceedsUnhealthyThreshold reports whether so many nodes are not Ready that the cause is probably a network partition.
func exceedsUnhealthyThreshold(notReady, total int) bool {
	return notReady > 0 && 2*notReady >= total && (notReady >= minUnhealthyNodes || notReady == total)
}

// tooManyUnreachable reports whether most nodes are unreachable or about to be. Their Pods are then probably still
// running, and stay in service. Like syncEvictionPause, it ignores nodes that have not joined or have no Pods.
func (l *lifecycle) tooManyUnreachable(r state.Reader, now time.Time) bool {
	cluster := tables.Cluster(r)
	if cluster != nil && apimeta.IsStatusConditionTrue(cluster.Status.Conditions, object.EvictionsPaused) {
		return true // Skip the count, which every unreachable node would keep requesting.
	}
	l.disruption.mu.Lock()
	defer l.disruption.mu.Unlock()
	if age := now.Sub(l.disruption.checkedAt); age < 0 || age >= disruptionCacheTTL {
		l.disruption.checkedAt = now
		l.disruption.tooMany = l.mostUnreachable(r, now)
	}
	return l.disruption.tooMany
}

func (l *lifecycle) mostUnreachable(r state.Reader, now time.Time) bool {
	total, unreachable := 0, 0
	for node := range state.List[*corev1.Node](r, "") {
		if !object.NodeJoined(node) {
			continue
		}
		total++
		if !l.heartbeats.isFresh(node.Name, now) && hasPods(r, node.Name) {
			unreachable++
		}
	}
	return exceedsUnhealthyThreshold(unreachable, total)
}

// nodeCounts counts the nodes that matter for evictions.
type nodeCounts struct {
	joined        int
	notReady      int            // NotReady nodes with Pods that could be evicted
	tainted       []*corev1.Node // nodes with a NoExecute taint, sorted by name
	underPressure []*corev1.Node // Ready nodes that are low on a resource
}

func countNodes(r state.Reader) (c nodeCounts) {
	for node := range state.List[*corev1.Node](r, "") {
		if !object.NodeJoined(node) {
			continue
		}
		c.joined++
		if !object.NodeReady(node) && hasPods(r, node.Name) {
			c.notReady++
		}
		if nodestate.HasPressureTaint(node) && object.NodeReady(node) {
			c.underPressure = append(c.underPressure, node)
		}
		if hasNoExecute(node) {
			c.tainted = append(c.tainted, node)
		}
	}
	return c
}

// hasPods reports whether a node has Pods, ignoring daemon Pods that are not Ready. Daemon Pods are never evicted, so
// they would make a dead node count forever.
func hasPods(r state.Reader, node string) bool {
	for pod := range state.ListBy(r, tables.PodsByNode, node) {
		if !object.IsDaemonPod(pod) || podstatus.PodReady(pod) {
			return true
		}
	}
	return false
}

// syncEvictionPause pauses evictions from NotReady nodes while too many nodes are NotReady, and records the pause in
// the Cluster. It returns the earliest time at which evictions are allowed, or false during a pause.
func syncEvictionPause(tx *state.Txn, c nodeCounts, now time.Time) (notBefore time.Time, allowed bool) {
	paused := exceedsUnhealthyThreshold(c.notReady, c.joined)
	cluster := tables.Cluster(tx)
	if cluster == nil {
		return time.Time{}, !paused
	}
	previous := apimeta.FindStatusCondition(cluster.Status.Conditions, object.EvictionsPaused)
	if previous == nil && !paused {
		return time.Time{}, true
	}
	if previous == nil || paused != (previous.Status == metav1.ConditionTrue) {
		recordEvictionPause(tx, cluster, c, now)
		return now.Add(resumeDelay), !paused
	}
	return previous.LastTransitionTime.Add(resumeDelay), !paused
}

// recordEvictionPause sets the EvictionsPaused condition and emits an Event.
func recordEvictionPause(tx *state.Txn, cluster *object.Cluster, c nodeCounts, now time.Time) {
	condition := metav1.Condition{
		Type:               object.EvictionsPaused,
		Status:             metav1.ConditionTrue,
		Reason:             reasonPaused,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		Message: fmt.Sprintf("%d of %d nodes are not Ready, which suggests a network partition rather than "+
			"node failures: evictions are paused", c.notReady, c.joined),
	}
	eventType := corev1.EventTypeWarning
	if !exceedsUnhealthyThreshold(c.notReady, c.joined) {
		condition.Status = metav1.ConditionFalse
		condition.Reason = reasonResumed
		condition.Message = fmt.Sprintf(
			"%d of %d nodes are Ready again: Pods on the remaining nodes are evicted when their tolerations expire",
			c.joined-c.notReady, c.joined)
		eventType = corev1.EventTypeNormal
	}
	tables.SetClusterCondition(tx, condition)
	if state.Len[*corev1.Node](tx) > 1 { // a single node is not Ready at every reboot, and has no partition
		event.For(tx, cluster, component, now).Emit(eventType, condition.Reason, condition.Message)
	}
}
