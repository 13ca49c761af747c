package podcontrol

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// IsDrainTaint reports whether Git declares a taint, and the taint evicts Pods.
func IsDrainTaint(taint *corev1.Taint) bool {
	return taint.Effect == corev1.TaintEffectNoExecute && !IsReadinessTaint(taint) &&
		taint.Key != object.ScaleDownTaint
}

// DrainTime returns when a drain evicts a Pod from a node. evicted is false if the Pod may stay.
func DrainTime(pod *corev1.Pod, node *corev1.Node) (due time.Time, evicted bool) {
	for i := range node.Spec.Taints {
		taint := &node.Spec.Taints[i]
		end, forever := TolerationEnd(pod, taint, 0)
		if !forever && IsDrainTaint(taint) && (!evicted || end.Before(due)) {
			due, evicted = end, true
		}
	}
	return due, evicted
}

// IsDrained reports whether a node has a drain taint.
func IsDrained(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool { return IsDrainTaint(&taint) })
}

// Move says whether a claim's volume should leave its node.
type Move struct {
	Reason   string // why it should; "" if it should not
	Obstacle string // why it cannot; "" if it can
}

// Wanted reports whether the volume should and can leave its node.
func (m Move) Wanted() bool { return m.Reason != "" && m.Obstacle == "" }

// MoveOf decides whether a claim's volume should leave its node.
func MoveOf(r state.Reader, claim *corev1.PersistentVolumeClaim) Move {
	volume := volumes.BoundVolume(r, claim)
	if volume == nil || claim.DeletionTimestamp != nil || provision.IsEphemeral(claim) {
		return Move{}
	}
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: provision.VolumeNode(volume)})
	if !ok || !object.NodeJoined(node) || volumes.IsLost(r, volume) {
		return Move{}
	}
	consumers := podConsumers(r, state.KeyOf(claim))
	if task := tables.Transfer(r, state.KeyOf(claim)); len(consumers) == 0 && (task != nil || IsDrained(node)) {
		consumers = workloadConsumers(r, state.KeyOf(claim))
	}
	var move Move
	if len(consumers) == 0 && IsDrained(node) {
		move.Reason = "node " + node.Name + " is drained"
	}
	for _, c := range consumers {
		switch reason := c.whyLeave(r, volume, node); {
		case reason != "":
			move.Reason = reason
		case c.Next.Spec.NodeName != "" || c.Pod != nil && c.Pod.Spec.NodeName == node.Name:
			move.Obstacle = fmt.Sprintf("%s uses it too, and stays on node %s", wording.Short(c.Next), node.Name)
		}
	}
	if move.Reason != "" && upgrade.Deferred(r, upgrade.VolumeMoves)(node) {
		const text = `the node's taint is older than the upgrade: commit the line %q`
		move.Obstacle = fmt.Sprintf(text, trailer.For(tables.Cluster(r)).Line(upgrade.Trailer, upgrade.Title(node)))
	}
	if move.Reason != "" && move.Obstacle == "" {
		move.Obstacle = volumes.WhyNotMovable(r, claim)
	}
	return move
}

// whyLeave says why a consumer needs its volume on another node, or returns "".
func (c *Consumer) whyLeave(r state.Reader, volume *corev1.PersistentVolume, node *corev1.Node) string {
	running := c.Pod != nil && c.Pod.Spec.NodeName == node.Name
	if c.Allows(node) {
		if other := c.nodeOfNewerVolume(r, volume); other != "" && !running {
			return fmt.Sprintf("another volume of %s is on node %s", wording.Short(c.Next), other)
		}
		return ""
	}
	evictee := c.Next
	if running {
		evictee = c.Pod
	}
	if _, evicted := DrainTime(evictee, node); evicted && c.Next.Spec.NodeName == "" {
		return "node " + node.Name + " is drained"
	}
	if running && !c.Outdated {
		return "" // Selectors and other taints apply to new Pods only.
	}
	return fmt.Sprintf("%s may no longer run on node %s", wording.Short(c.Next), node.Name)
}

// nodeOfNewerVolume returns the node of the consumer's newest volume that stays where it is, unless the given volume is
// there too. A rebuild can interrupt a move between two volumes of one Pod.
func (c *Consumer) nodeOfNewerVolume(r state.Reader, volume *corev1.PersistentVolume) string {
	newest := volume
	for _, name := range provision.Claims(c.Next) {
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, state.Key{Namespace: c.Next.Namespace, Name: name})
		if !ok {
			continue
		}
		other := volumes.BoundVolume(r, claim)
		if other == nil || !volumes.IsLocal(other) || volumes.IsLost(r, other) || !leads(other, newest) {
			continue
		}
		if node, ok := state.Get[*corev1.Node](r, state.Key{Name: provision.VolumeNode(other)}); ok && c.Allows(node) {
			newest = other
		}
	}
	if provision.VolumeNode(newest) == provision.VolumeNode(volume) {
		return ""
	}
	return provision.VolumeNode(newest)
}

// leads reports whether volume b should follow volume a to its node. One of them must have been transferred.
// Generations change while b moves, so they do not decide the order.
func leads(a, b *corev1.PersistentVolume) bool {
	if object.VolumeGeneration(a) == 0 && object.VolumeGeneration(b) == 0 {
		return false
	}
	if a.CreationTimestamp.Equal(&b.CreationTimestamp) {
		return a.Name > b.Name
	}
	return b.CreationTimestamp.Before(&a.CreationTimestamp)
}

// AwaitedCopy says why a rollout must not stop a Pod yet: one of its volumes is being copied to the node of its
// successor. It returns "" once the copy is ready, and if the volume cannot move.
func AwaitedCopy(r state.Reader, pod *corev1.Pod) string {
	for _, task := range movesOf(r, pod) {
		claim := volumes.NameOfClaim(r, task).Short()
		switch task.Spec.Step {
		case object.StepPending:
			return claim.Text(wording.VolumeOf, claim) + " is about to be copied to another node"
		case object.StepCopy:
			return claim.Text(wording.VolumeOf, claim) + " is being copied to node " + task.Spec.Node
		}
	}
	return ""
}

// IsMoving reports whether a Pod's volumes are on their way to another node. A drain leaves its eviction to the move.
func IsMoving(r state.Reader, pod *corev1.Pod) bool { return len(movesOf(r, pod)) > 0 }

// movesOf returns the Moves of a Pod's volumes, unless no node fits. It includes those that are yet to be created.
func movesOf(r state.Reader, pod *corev1.Pod) (moves []*object.VolumeTask) {
	if !Active(pod) {
		return nil
	}
	for _, name := range provision.Claims(pod) {
		key := state.Key{Namespace: pod.Namespace, Name: name}
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
		if !ok || !slices.Contains(volumes.NodesOf(r, claim), pod.Spec.NodeName) || !MoveOf(r, claim).Wanted() {
			continue
		}
		switch task := tables.Transfer(r, key); {
		case task == nil || task.Spec.Type != object.TaskMove:
			planned := object.VolumeTaskSpec{Claim: name, Step: object.StepPending}
			moves = append(moves, &object.VolumeTask{Spec: planned})
		case task.Spec.Step != object.StepPending || task.Spec.Waiting == "":
			moves = append(moves, task)
		}
	}
	return moves
}
