package nodelife

import (
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// minLost is the smallest number of lost nodes that pauses evictions, unless all nodes are lost. Small clusters
	// easily lose half of their nodes.
	minLost = 3
	// calmAfter is how long evictions still wait after a pause ends, because nodes come back one by one when a network
	// heals.
	calmAfter = time.Minute
	// countFor is how long a count of silent nodes is cached. Thousands of nodes may fall silent within a second, and
	// each needs the count. A stale count is harmless: a node counts as silent several seconds before it is lost.
	countFor = time.Second
)

// silenceCount caches whether too many nodes are silent. The zero value is out of date.
type silenceCount struct {
	mu      sync.Mutex
	at      time.Time // guarded by mu
	tooMany bool      // guarded by mu
}

// excessive reports whether so many of all nodes are lost that the fault is probably elsewhere.
func excessive(lost, all int) bool {
	return lost > 0 && 2*lost >= all && (lost >= minLost || lost == all)
}

// tooManySilent reports whether most nodes are silent or about to be. Their Pods are then probably still running, and
// stay in service. Like brake, it ignores nodes that have not joined or have no Pods.
func (l *lifecycle) tooManySilent(r state.Reader, now time.Time) bool {
	cluster := tables.Cluster(r)
	if cluster != nil && apimeta.IsStatusConditionTrue(cluster.Status.Conditions, object.EvictionsPaused) {
		return true // Skip the count, which every silent node would keep requesting.
	}
	l.silent.mu.Lock()
	defer l.silent.mu.Unlock()
	if age := now.Sub(l.silent.at); age < 0 || age >= countFor {
		l.silent.at = now
		l.silent.tooMany = l.mostSilent(r, now)
	}
	return l.silent.tooMany
}

func (l *lifecycle) mostSilent(r state.Reader, now time.Time) bool {
	all, silent := 0, 0
	for node := range state.List[*corev1.Node](r, "") {
		if !object.Joined(node) {
			continue
		}
		all++
		if !l.beats.fresh(node.Name, now) && hasPods(r, node.Name) {
			silent++
		}
	}
	return excessive(silent, all)
}

// census counts the nodes that matter for evictions.
type census struct {
	joined  int
	lost    int            // not Ready, with Pods that could be evicted
	tainted []*corev1.Node // with a NoExecute taint, by name
}

func countNodes(r state.Reader) (c census) {
	for node := range state.List[*corev1.Node](r, "") {
		if !object.Joined(node) {
			continue
		}
		c.joined++
		if isLost(node) && hasPods(r, node.Name) {
			c.lost++
		}
		if hasNoExecute(node) {
			c.tainted = append(c.tainted, node)
		}
	}
	return c
}

// hasPods reports whether a node has Pods, apart from daemon Pods that are already out of service. Those are never
// evicted, so they would make a dead node count for ever.
func hasPods(r state.Reader, node string) bool {
	for pod := range state.ListBy(r, tables.PodsByNode, node) {
		if !object.IsDaemonPod(pod) || object.PodReady(pod) {
			return true
		}
	}
	return false
}

// brake pauses evictions from lost nodes while there are too many of them, and records this in the Cluster. It returns
// the time from which evictions are allowed, or false during a pause.
func brake(tx *state.Txn, c census, now time.Time) (from time.Time, allowed bool) {
	paused := excessive(c.lost, c.joined)
	cluster := tables.Cluster(tx)
	if cluster == nil {
		return time.Time{}, !paused
	}
	was := apimeta.FindStatusCondition(cluster.Status.Conditions, object.EvictionsPaused)
	if was == nil && !paused {
		return time.Time{}, true
	}
	if was == nil || paused != (was.Status == metav1.ConditionTrue) {
		recordBrake(tx, cluster, c, now)
		return now.Add(calmAfter), !paused
	}
	return was.LastTransitionTime.Add(calmAfter), !paused
}

// recordBrake writes the condition EvictionsPaused and an Event.
func recordBrake(tx *state.Txn, cluster *object.Cluster, c census, now time.Time) {
	condition := metav1.Condition{
		Type:               object.EvictionsPaused,
		Status:             metav1.ConditionTrue,
		Reason:             reasonPaused,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		Message: fmt.Sprintf("%d of %d nodes are not Ready, which is more likely a fault between them and this server "+
			"than theirs: no Pod is moved off them", c.lost, c.joined),
	}
	kind := corev1.EventTypeWarning
	if !excessive(c.lost, c.joined) {
		condition.Status = metav1.ConditionFalse
		condition.Reason = reasonResumed
		condition.Message = fmt.Sprintf("%d of %d nodes are Ready again: Pods leave the others once their time is over",
			c.joined-c.lost, c.joined)
		kind = corev1.EventTypeNormal
	}
	changed := cluster.DeepCopy()
	apimeta.SetStatusCondition(&changed.Status.Conditions, condition)
	tx.Require(cluster) // Others write its status, too.
	tx.SetStatus(changed)
	event.Emit(tx, event.Event{
		About:   cluster,
		From:    component,
		Type:    kind,
		Reason:  condition.Reason,
		Message: condition.Message,
	}, now)
}
