package duties

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// patience is how long a rebuilt server waits for nodes that Git declares or a snapshot names. A machine reboots in
	// less. Nodes that come later are taken in, too, but their Pods may have been replaced.
	patience = 2 * time.Minute
	// QuietTime is how long a rebuilt server waits after the last node arrived before it assumes that it has seen them
	// all. It is twice an agent's longest pause between attempts to connect.
	QuietTime = 20 * time.Second
)

// gather waits until the nodes of a rebuilt cluster have reported what they run: first those that Git declares or a
// snapshot names, then any others, until none has come for a while. Until then nothing is started or stopped: a Pod
// that seems to be missing may run on a node that has not reported yet. A new cluster has no nodes to wait for.
func (d *Duties) gather(ctx context.Context) error {
	if !object.IsRecovering(tables.Cluster(d.Store.View())) {
		return nil
	}
	if err := d.gatherNamed(ctx); err != nil || d.OnlyNode {
		return err
	}
	message := fmt.Sprintf("waiting until no further node has come for %s: they report what they run", d.Quiet)
	if err := d.recovering(ctx, message); err != nil {
		return err
	}
	for {
		before := joined(d.Store.View())
		if err := d.Store.AwaitFor(ctx, d.Quiet, func(r state.Reader) bool { return joined(r) > before }); err != nil {
			return err
		}
		if joined(d.Store.View()) == before {
			return nil
		}
	}
}

// gatherNamed waits for the nodes whose names are known, for up to patience.
func (d *Duties) gatherNamed(ctx context.Context) error {
	absent := notJoined(d.Store.View())
	if len(absent) == 0 {
		return nil
	}
	message := "waiting for known nodes to report what they run: " + strings.Join(absent, ", ")
	if err := d.recovering(ctx, message); err != nil {
		return err
	}
	complete := func(r state.Reader) bool { return len(notJoined(r)) == 0 }
	if err := d.Store.AwaitFor(ctx, patience, complete); err != nil {
		return err
	}
	if absent := notJoined(d.Store.View()); len(absent) > 0 {
		d.Log.Warn("continuing without some known nodes; their Pods are adopted when they return",
			"nodes", absent, "waited", patience)
	}
	return nil
}

// notJoined lists the nodes that Git declares or a snapshot names, and that have not joined yet.
func notJoined(r state.Reader) (names []string) {
	for node := range state.List[*corev1.Node](r, "") {
		if !object.Joined(node) {
			names = append(names, node.Name)
		}
	}
	return names
}

// joined counts the nodes that have joined.
func joined(r state.Reader) int { return state.Len[*corev1.Node](r) - len(notJoined(r)) }

// awaitingNodes returns the condition of a Cluster that is still waiting for nodes.
func awaitingNodes(message string) metav1.Condition {
	return metav1.Condition{
		Type:    object.Recovering,
		Status:  metav1.ConditionTrue,
		Reason:  "NodesAwaited",
		Message: message,
	}
}

// recovering records in the Cluster what a rebuilt server is waiting for. Until recovered is called, nodes receive no
// network configuration, because it is only partly known, and a server that restarts keeps waiting.
func (d *Duties) recovering(ctx context.Context, message string) error {
	d.Log.Info(message)
	return d.recordRecovery(ctx, awaitingNodes(message))
}

// recovered removes what recovering recorded, if anything.
func (d *Duties) recovered(ctx context.Context) error {
	if !object.IsRecovering(tables.Cluster(d.Store.View())) {
		return nil
	}
	return d.recordRecovery(ctx, metav1.Condition{
		Type:   object.Recovering,
		Status: metav1.ConditionFalse,
		Reason: "NodesReported",
	})
}

func (d *Duties) recordRecovery(ctx context.Context, condition metav1.Condition) error {
	_, err := d.Store.Update(ctx, func(tx *state.Txn) error {
		cluster := tables.Cluster(tx)
		changed := cluster.DeepCopy()
		apimeta.SetStatusCondition(&changed.Status.Conditions, condition)
		tx.Require(cluster) // others write its status, too
		tx.SetStatus(changed)
		return nil
	})
	if err != nil {
		return fmt.Errorf("record the awaited nodes: %w", err)
	}
	return nil
}
