package sched

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// progressStep is the precision, in percent, of the progress in a Pod's condition. Each change costs a pass.
const progressStep = 10

// reservation is room on a node for the Pod that will use the volumes being transferred there. Priorities do not apply:
// the volumes cannot follow the Pod to another node.
type reservation struct {
	*podInfo
	claims []state.Key
}

// addReservations keeps room for the Pod of each transfer. Transfers that name the same Pod share a reservation.
func (v *clusterView) addReservations(r state.Reader) {
	type place struct {
		pod  state.Key
		node int32
	}
	known := map[place]*reservation{}
	for task := range state.List[*object.VolumeTask](r, "") {
		i, placed := v.byName[task.Spec.Node]
		claim := volumes.ClaimOfTask(task)
		if !placed || task.Spec.Pod == nil || isUsedOn(r, claim, task.Spec.Node) {
			continue
		}
		at := place{state.Key{Namespace: task.Namespace, Name: task.Spec.Pod.Name}, i}
		if known[at] == nil {
			pod := &corev1.Pod{ObjectMeta: task.Spec.Pod.ObjectMeta, Spec: task.Spec.Pod.Spec}
			pod.Namespace = task.Namespace
			known[at] = v.addReservation(pod, i)
		}
		known[at].claims = append(known[at].claims, claim)
	}
}

// isUsedOn reports whether a Pod with a claim already takes room on a node.
func isUsedOn(r state.Reader, claim state.Key, node string) bool {
	for p := range state.ListBy(r, tables.PodsByClaim, claim.String()) {
		if usesNode(p) && p.Spec.NodeName == node {
			return true
		}
	}
	return false
}

// addReservation adds a reservation without claims. It takes effect with the next call of applyReservations.
func (v *clusterView) addReservation(p *corev1.Pod, i int32) *reservation {
	r := &reservation{podInfo: newPodInfo(p, requirementsOf(p), i)}
	r.nominated = true
	v.counts.registerPod(r.podInfo)
	v.reservations = append(v.reservations, r)
	v.scorer.siblings.reserved = append(v.scorer.siblings.reserved, r.podInfo)
	return r
}

// applyReservations makes the view show all reservations that are not meant for p.
func (v *clusterView) applyReservations(p *corev1.Pod) {
	for _, r := range v.reservations {
		v.setReserved(r.podInfo, !usesAny(p, r.claims))
	}
}

func (v *clusterView) hasReservation(p *corev1.Pod) bool {
	return slices.ContainsFunc(v.reservations, func(r *reservation) bool { return usesAny(p, r.claims) })
}

func usesAny(p *corev1.Pod, claims []state.Key) bool {
	for _, name := range provision.Claims(p) {
		if slices.Contains(claims, state.Key{Namespace: p.Namespace, Name: name}) {
			return true
		}
	}
	return false
}

// awaitData returns why no Pod may start with a claim until work on its data has ended, or nil.
func awaitData(r state.Reader, claim *corev1.PersistentVolumeClaim) *podVolumes {
	key := state.KeyOf(claim)
	task := tables.HoldingTask(r, key)
	if transfer := tables.Transfer(r, key); task == nil && transfer != nil {
		if volume := volumes.BoundVolume(r, claim); volume == nil || volumes.IsLost(r, volume) {
			task = transfer
		}
	}
	if task != nil {
		blocked := describeWait(wording.Name(claim), task)
		if advice := volumes.RestoreAdvice(r, task); advice != "" {
			blocked = strings.TrimSuffix(blocked, ".") + ". " + advice
		}
		return &podVolumes{blocked: blocked, awaitsData: volumes.IsUnderway(task), nextNode: task.Spec.Node}
	}
	if why := volumes.AwaitedVolume(r, claim); why != "" {
		return &podVolumes{blocked: why}
	}
	if why := volumes.AwaitedData(r, claim); why != "" {
		return &podVolumes{blocked: why, awaitsData: true}
	}
	return nil
}

// describeWait says what a Pod waits for if a task keeps it from starting.
func describeWait(claim wording.Ref, task *object.VolumeTask) string {
	text := claim.Quoted() + " " + volumes.DescribeTask(task)
	if done, total := task.Status.DoneBytes, task.Status.TotalBytes; total > 0 && task.Spec.Step == object.StepCopy {
		percent := int(100*float64(min(done, total))/float64(total)) / progressStep * progressStep
		text += fmt.Sprintf(" (%d%% of %s)", percent, volumes.FormatBytes(total))
	}
	if obstacle := volumes.TaskObstacle(task); obstacle != "" {
		text += ": " + obstacle
	}
	return text
}

// waitForData records that a Pod waits for its data. It nominates the Pod for the node that will have the data, so that
// the room stays reserved between the end of the task and the binding.
func (b *binder) waitForData(in *incomingPod) {
	u := Unschedulable{Pod: in.pod, Message: in.volumes.blocked, retryOn: in.retryEvents(), awaitsData: true}
	b.deleteNominatedPod(in.pod)
	if i, ok := b.byName[in.volumes.nextNode]; ok {
		b.addNominatedPod(in.pod, i)
		u.nominatedNode = in.volumes.nextNode
	}
	b.result.Unschedulable = append(b.result.Unschedulable, u)
	markUnschedulable(b.tx, u, b.now)
}

// taskChanged retries the Pods that wait for a task, or for the room that it reserves.
func (s *scheduler) taskChanged(c state.Change[*object.VolumeTask]) {
	if events := taskEvents(c.Old, c.New); events != 0 {
		s.notify(events)
	}
}

// taskEvents returns what the change of a task means for unschedulable Pods. Either version may be nil.
func taskEvents(before, after *object.VolumeTask) clusterEvents {
	blocks := func(t *object.VolumeTask) bool { return t != nil && (t.Spec.Type.IsTransfer() || t.HoldsClaim()) }
	switch {
	case !blocks(before) && !blocks(after):
		return 0
	case before != nil && before.Spec.Pod != nil && (after == nil || after.Generation != before.Generation):
		return eventResourcesFreed
	case blocks(before) != blocks(after), before.Generation != after.Generation,
		describeWait(wording.Ref{}, before) != describeWait(wording.Ref{}, after):
		return eventVolumeChanged
	}
	return 0
}
