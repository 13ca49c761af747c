package leader

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// knownNodesTimeout is how long the leader of a rebuilt cluster waits for nodes listed in Git or in a snapshot. A
	// reboot takes less time. Nodes that join later are adopted, too, but their Pods may have been replaced.
	knownNodesTimeout = 2 * time.Minute
	// DefaultQuietPeriod is how long the leader of a rebuilt cluster waits for more nodes after the last one has
	// joined. It is twice an agent's longest delay between attempts to connect.
	DefaultQuietPeriod = 20 * time.Second
)

// isBootstrapping reports whether a new store has yet to finish adopting what its nodes run.
func isBootstrapping(cluster *object.Cluster) bool {
	condition := apimeta.FindStatusCondition(cluster.Status.Conditions, object.Recovering)
	return condition != nil && condition.Status != metav1.ConditionFalse
}

// beginRecovery records whether the cluster is being rebuilt. If the first node is empty, that is unknown: the others
// may not be.
func (r *Runner) beginRecovery(ctx context.Context) error {
	view := r.Store.View()
	if countBoundPods(view) > 0 || state.Len[*corev1.PersistentVolume](view) > 0 {
		return r.markRecovering(ctx, "adopting the nodes' Pods while the repository is being read")
	}
	if isBootstrapping(tables.Cluster(view)) {
		return nil
	}
	return r.recordRecovery(ctx, metav1.Condition{
		Type:   object.Recovering,
		Status: metav1.ConditionUnknown,
		Reason: "FirstNodeEmpty",
	})
}

// awaitNodes waits until the nodes of a rebuilt cluster have reported their Pods. It first waits for the nodes that are
// listed in Git or in a snapshot. It then waits for other nodes, until none has joined for QuietPeriod. Meanwhile,
// nothing is started or stopped: a Pod that seems to be missing may run on a node that has not reported yet. A
// cluster that may be new does not wait here. Only its claims, StatefulSets and Jobs do: see volumes.AwaitedNodes.
func (r *Runner) awaitNodes(ctx context.Context) error {
	if !object.IsRecovering(tables.Cluster(r.Store.View())) {
		return nil
	}
	if err := r.awaitKnownNodes(ctx); err != nil || r.OnlyNode {
		return err
	}
	message := fmt.Sprintf("waiting for more nodes to report their Pods, until none has joined for %s", r.QuietPeriod)
	if err := r.markRecovering(ctx, message); err != nil {
		return err
	}
	for {
		before := countJoined(r.Store.View())
		anotherJoined := func(view state.Reader) bool { return countJoined(view) > before }
		if err := r.Store.AwaitFor(ctx, r.QuietPeriod, anotherJoined); err != nil {
			return err
		}
		if countJoined(r.Store.View()) == before {
			return nil
		}
	}
}

// awaitKnownNodes waits for the nodes whose names are known, for up to knownNodesTimeout.
func (r *Runner) awaitKnownNodes(ctx context.Context) error {
	absent := volumes.AwaitedNodes(r.Store.View())
	if len(absent) == 0 {
		return nil
	}
	message := "waiting for known nodes to report their Pods: " + strings.Join(absent, ", ") + "; " +
		volumes.LostNodeAdvice
	if err := r.markRecovering(ctx, message); err != nil {
		return err
	}
	complete := func(view state.Reader) bool { return len(volumes.AwaitedNodes(view)) == 0 }
	return r.Store.AwaitFor(ctx, knownNodesTimeout, complete)
}

// countJoined counts the nodes that have joined.
func countJoined(view state.Reader) (n int) {
	for node := range state.List[*corev1.Node](view, "") {
		if object.NodeJoined(node) {
			n++
		}
	}
	return n
}

// awaitingNodes returns the condition of a Cluster that is still waiting for nodes.
func awaitingNodes(message string) metav1.Condition {
	return metav1.Condition{
		Type:    object.Recovering,
		Status:  metav1.ConditionTrue,
		Reason:  "NodesAwaited",
		Message: message,
	}
}

// markRecovering sets the Cluster's Recovering condition. message says what the leader is waiting for. Until
// markRecovered is called, nodes receive no network configuration, because the configuration is incomplete. A server
// that restarts in the meantime keeps waiting.
func (r *Runner) markRecovering(ctx context.Context, message string) error {
	r.Log.Info(message)
	return r.recordRecovery(ctx, awaitingNodes(message))
}

// markRecovered sets the Recovering condition to False. It removes the condition from a cluster that is new.
func (r *Runner) markRecovered(ctx context.Context) error {
	view := r.Store.View()
	if absent := volumes.AwaitedNodes(view); len(absent) > 0 {
		r.Log.Warn("claims, StatefulSets and Jobs wait for nodes that may have their data; "+volumes.LostNodeAdvice,
			"nodes", absent)
	} else if !object.IsRecovering(tables.Cluster(view)) {
		return r.updateConditions(ctx, func(tx *state.Txn) { tables.RemoveClusterCondition(tx, object.Recovering) })
	}
	return r.recordRecovery(ctx, metav1.Condition{
		Type:   object.Recovering,
		Status: metav1.ConditionFalse,
		Reason: "NodesReported",
	})
}

func (r *Runner) recordRecovery(ctx context.Context, condition metav1.Condition) error {
	return r.updateConditions(ctx, func(tx *state.Txn) { setRecovering(tx, condition, 0) })
}

// setRecovering sets the Recovering condition, and the number of undeclared workloads that it asks about.
func setRecovering(tx *state.Txn, condition metav1.Condition, undeclared int) {
	tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) {
		apimeta.SetStatusCondition(&s.Conditions, condition)
		if s.Level >= object.RecoveryLevel {
			s.UndeclaredWorkloads = undeclared
		}
	})
}

func (r *Runner) updateConditions(ctx context.Context, update func(*state.Txn)) error {
	err := r.Store.Mutate(ctx, func(tx *state.Txn) { update(tx) })
	if err != nil {
		return fmt.Errorf("update the Recovering condition: %w", err)
	}
	return nil
}
