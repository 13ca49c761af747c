package volumetask

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

// reasonEvicted is the reason of the Event and of the condition of a Pod that a task stops.
const reasonEvicted = "EvictionByVolumeTask"

// users returns the Pods that may have the present volume of a task's claim mounted.
func (p *pass) users(task *object.VolumeTask) []*corev1.Pod {
	claim := p.claim(task)
	if claim == nil {
		return nil
	}
	volume := volumes.BoundVolume(p.tx, claim)
	if volume == nil && task.Spec.Type == object.TaskRestore {
		// A rebuilt cluster may adopt a Pod whose node reports no volume. It must not go on with its old directory.
		return slices.DeleteFunc(volumes.PodsUsing(p.tx, state.KeyOf(claim)), func(pod *corev1.Pod) bool {
			return pod.Status.Phase != corev1.PodRunning
		})
	}
	if volume == nil || task.Spec.Type == object.TaskRebind && volume.Name == task.Spec.Volume {
		return nil
	}
	pods := volumes.PodsOnVolume(p.tx, state.KeyOf(claim), volume)
	if !task.HoldsClaim() {
		return pods
	}
	// A nodeName puts a new Pod on the node without the scheduler. It waits there, because it is sent no volume.
	return slices.DeleteFunc(pods, func(pod *corev1.Pod) bool {
		isNew := pod.Status.Phase == corev1.PodPending && !object.IsOneOff(pod) // which stays Pending while it is used
		return pod.DeletionTimestamp == nil && isNew && podcontrol.IsPinned(p.tx, pod)
	})
}

// usersToEvict returns the users of a task's claim, except those that their node stops and starts by itself.
func (p *pass) usersToEvict(task *object.VolumeTask) []*corev1.Pod {
	return slices.DeleteFunc(p.users(task), func(pod *corev1.Pod) bool { return p.nodeStops(task, pod) })
}

// nodeStops reports whether a task leaves it to the node to stop a Pod.
func (p *pass) nodeStops(task *object.VolumeTask, pod *corev1.Pod) bool {
	canStop := func(name string) bool {
		node := p.node(name)
		return node != nil && object.HasFeature(node, provision.FeatureBackupStop)
	}
	source := cmp.Or(task.Spec.SourceNode, task.Spec.Node)
	isRunning := podcontrol.Active(pod) && pod.Status.Phase == corev1.PodRunning
	return task.Spec.StopPods && canStop(source) && canStop(task.Spec.Node) &&
		isRunning && pod.Spec.NodeName == source && !runsToCompletion(pod)
}

func runsToCompletion(pod *corev1.Pod) bool {
	policy := pod.Spec.RestartPolicy
	return policy == corev1.RestartPolicyNever || policy == corev1.RestartPolicyOnFailure
}

// evictAll evicts the Pods of all tasks. If a budget forbids that, it evicts none, and says so.
func (p *pass) evictAll(tasks []*object.VolumeTask) (blocked string) {
	budgets := podcontrol.NewBudgets(p.tx)
	var counted []*corev1.Pod
	for _, task := range tasks {
		for _, pod := range p.users(task) {
			volume := volumes.BoundVolume(p.tx, p.claim(task))
			if slices.Contains(counted, pod) || volume != nil && volumes.IsLost(p.tx, volume) {
				continue
			}
			if budget := budgets.TryEvict(pod); budget != "" {
				const text = "%s cannot be evicted without violating PodDisruptionBudget %s"
				return fmt.Sprintf(text, wording.Short(pod), budget)
			}
			counted = append(counted, pod)
		}
	}
	for _, task := range tasks {
		for _, pod := range p.usersToEvict(task) {
			p.evict(pod, task)
		}
	}
	budgets.Require(p.tx)
	return ""
}

// stopStragglers evicts the Pods that list returns, such as those that were scheduled just as their claim was held. It
// says which Pod the task waits for, or returns "".
func (p *pass) stopStragglers(task *object.VolumeTask, list func(*object.VolumeTask) []*corev1.Pod) string {
	for _, pod := range list(task) {
		p.evict(pod, task)
	}
	users := list(task)
	if len(users) == 0 {
		return ""
	}
	if node := p.node(users[0].Spec.NodeName); node != nil && object.NodeUnreachable(node) {
		const text = "%s may still be running on node %s, which is unreachable; " +
			"if the node is permanently down, add the taint %s=:NoExecute to the Node in Git"
		return fmt.Sprintf(text, wording.Short(users[0]), node.Name, corev1.TaintNodeOutOfService)
	}
	return fmt.Sprintf("%s is terminating", wording.Short(users[0]))
}

// evictFromOldVolumes evicts the Pods that a rebuilt cluster has adopted together with a volume that their claim no
// longer has. They would go on serving its data.
func (p *pass) evictFromOldVolumes(claim *corev1.PersistentVolumeClaim, bound *corev1.PersistentVolume) {
	for _, pod := range volumes.PodsUsing(p.tx, state.KeyOf(claim)) {
		node := pod.Spec.NodeName
		if node == provision.VolumeNode(bound) || !volumes.HasReturnedVolume(p.tx, bound, node) {
			continue
		}
		// A nodeName can also put a new Pod on that node, where it only waits.
		if pod.Status.Phase == corev1.PodRunning || !podcontrol.IsPinned(p.tx, pod) {
			p.evictFor(pod,
				fmt.Sprintf("the data of %s is on node %s", wording.Short(claim), provision.VolumeNode(bound)))
		}
	}
}

func (p *pass) evict(pod *corev1.Pod, task *object.VolumeTask) {
	why := p.sprintf(task, "the %s of %s needs the %s to stop", strings.ToLower(string(task.Spec.Type)),
		volumes.NameOfClaim(p.tx, task).Short(), wording.Pod)
	if task.Spec.Reason != "" {
		why += " (" + task.Spec.Reason + ")"
	}
	p.evictFor(pod, why)
}

func (p *pass) evictFor(pod *corev1.Pod, why string) {
	if !podcontrol.Active(pod) {
		return
	}
	message := fmt.Sprintf("Marking for deletion %s: %s", wording.Name(pod), why)
	event.For(p.tx, pod, component, p.now).Normal(reasonEvicted, message)
	cause := corev1.PodCondition{Type: corev1.DisruptionTarget, Reason: reasonEvicted, Message: why}
	podcontrol.DeleteBecause(p.tx, pod, cause, p.now)
}
