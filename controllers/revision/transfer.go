package revision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/oneoff"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// pendingTransfers returns the transfers that the revision waits for. Those that are at work come first.
func (c *collector) pendingTransfers() []verdict.Fact {
	var working, waiting []verdict.Fact
	for task := range state.List[*object.VolumeTask](c, "") {
		if !isPartOfTransfer(task) || task.Spec.Step == object.StepDone || !c.waitsFor(task) {
			continue
		}
		w := verdict.Fact{
			Basis:       verdict.Observed,
			Text:        func() string { return transferMessage(c, task) },
			State:       brokenIf(task.Status.NotFound && !volumes.AwaitsSource(c, task)),
			Object:      task,
			IsRequested: volumes.Requester(c, task) == "",
			Progress:    func(time.Time) time.Time { return c.transferProgress(task) },
		}
		if task.Spec.Waiting == "" || task.Status.Error != "" {
			working = append(working, w)
		} else {
			waiting = append(waiting, w)
		}
	}
	return append(working, waiting...)
}

// isPartOfTransfer reports whether a task is a transfer, or records one on the backup target.
func isPartOfTransfer(task *object.VolumeTask) bool {
	return task.Spec.Type.IsTransfer() || task.Spec.Type == object.TaskRecord
}

// waitsFor reports whether a transfer counts for the revision. One that cannot begin counts only if a commit has asked
// for it; otherwise its Pods tell whether that matters. An earlier one counts if it is part of a drain or a rollout, if
// an affected Pod waits for it, or if an earlier commit has asked for it and it had not failed.
func (c *collector) waitsFor(task *object.VolumeTask) bool {
	isNew := !task.CreationTimestamp.Time.Before(c.ActivatedAt)
	hadFailed := task.Status.ErrorSince != nil && task.Status.ErrorSince.Time.Before(c.ActivatedAt)
	switch {
	case !volumes.IsUnderway(task):
		return isNew && task.Spec.Commit != ""
	case isNew, task.Spec.Type == object.TaskMove, task.Spec.Commit != "" && !hadFailed:
		return true
	}
	return slices.ContainsFunc(podsOfTask(c, task), func(pod *corev1.Pod) bool {
		_, top := tables.Owners(c, pod)
		return podcontrol.IsWaitingForVolume(pod) && !c.IsUnrelated(pod, c) && !c.IsUnrelated(top, c)
	})
}

func podsOfTask(r state.Reader, task *object.VolumeTask) []*corev1.Pod {
	return slices.Collect(state.ListBy(r, tables.PodsByClaim, volumes.ClaimOfTask(task).String()))
}

// lacksSource reports whether a claim of a Pod waits for data that no transfer is bringing.
func lacksSource(r state.Reader, pod *corev1.Pod) bool {
	for _, name := range provision.Claims(pod) {
		key := state.Key{Namespace: pod.Namespace, Name: name}
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
		if ok && tables.Transfer(r, key) == nil && volumes.AwaitedData(r, claim) != "" {
			return true
		}
	}
	return false
}

func transferMessage(r state.Reader, task *object.VolumeTask) string {
	action := volumes.DescribeTask(task)
	if task.Spec.Type == object.TaskMove && task.Status.TotalBytes == 0 && task.Status.Completed == "" {
		action = cmp.Or(describeExpectedLoss(r, volumes.ClaimOfTask(task)), action)
	}
	text := fmt.Sprintf("%s %s", volumes.NameOfClaim(r, task).As(claimKind), action)
	if status := &task.Status; status.TotalBytes > 0 {
		text += " (" + volumes.FormatBytes(status.DoneBytes) + " of " + volumes.FormatBytes(status.TotalBytes) + ")"
	}
	text = joinReason(text, volumes.TaskObstacle(task))
	if advice := volumes.RestoreAdvice(r, task); advice != "" {
		text = strings.TrimSuffix(text, ".") + ". " + advice
	} else if warning := oneoff.Warning(oneoff.NewerThanRestore(r, task)); warning != "" {
		text += "; " + warning
	}
	return text
}

// describeExpectedLoss says what awaits a claim whose node is declared out of service, or returns "". Such a node is
// usually dead, but it is drained like any other until it has missed its heartbeats.
func describeExpectedLoss(r state.Reader, key state.Key) string {
	volume := volumes.LastVolume(r, key)
	if volume == nil {
		return ""
	}
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: provision.VolumeNode(volume)})
	isOutOfService := func(taint corev1.Taint) bool { return taint.Key == corev1.TaintNodeOutOfService }
	if !ok || !slices.ContainsFunc(node.Spec.Taints, isOutOfService) {
		return ""
	}
	outcome := "will lose its volume"
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
	if ok && volumes.BackupSkipped(r, claim) == "" && volumes.RestorableBackup(r, claim) != nil {
		outcome = "will be restored from its backup"
	}
	return outcome + ", unless the out-of-service node " + node.Name + " still responds"
}

// transferProgress returns when a transfer last advanced. A node that is Ready and reports no error is at work.
func (c *collector) transferProgress(task *object.VolumeTask) time.Time {
	since := task.Spec.StepSince.Time
	if task.Status.Error != "" && task.Status.ErrorSince != nil {
		return task.Status.ErrorSince.Time
	}
	for _, node := range nodesOfTask(c, task) {
		if !object.NodeReady(node) {
			return times.Later(since, object.NodeCondition(node, corev1.NodeReady).LastTransitionTime.Time)
		}
	}
	if isAtWork(task) {
		return c.now
	}
	for other := range state.List[*object.VolumeTask](c, task.Namespace) { // They may share Pods, rollouts or budgets.
		isAwaitedBackup := other.Spec.Claim == task.Spec.Claim && task.Spec.Step == object.StepCopy
		if isAtWork(other) && (other.Spec.Type.IsTransfer() || other.HoldsClaim() || isAwaitedBackup) {
			return c.now
		}
		since = times.Later(since, other.Spec.StepSince.Time)
	}
	for _, pod := range podsOfTask(c, task) {
		since = times.Later(since, c.stopProgress(pod))
	}
	return since
}

func isAtWork(task *object.VolumeTask) bool {
	return task.NeedsNode() && volumes.TaskObstacle(task) == ""
}

// stopProgress returns when a Pod last came closer to being stopped, or when it is due to stop.
func (c *collector) stopProgress(pod *corev1.Pod) time.Time {
	if pod.DeletionTimestamp != nil {
		return pod.DeletionTimestamp.Time
	}
	last := c.budgets.lastReady(pod)
	if node, ok := state.Get[*corev1.Node](c, state.Key{Name: pod.Spec.NodeName}); ok {
		due, _ := c.evictionTime(pod, node)
		last = times.Later(last, due)
	}
	if _, top := tables.Owners(c, pod); top != nil {
		for sibling := range tables.PodsOf(c, top) {
			last = times.Later(last, scheduledAt(sibling))
			if podstatus.PodReady(sibling) {
				last = times.Later(last, podstatus.PodCondition(sibling, corev1.PodReady).LastTransitionTime.Time)
			}
		}
	}
	return last
}

// scheduledAt returns when a Pod with claims was bound, or was found to be unschedulable. Until then it may have waited
// for its data. It returns the zero time for other Pods.
func scheduledAt(pod *corev1.Pod) time.Time {
	for range provision.Claims(pod) {
		return podstatus.PodCondition(pod, corev1.PodScheduled).LastTransitionTime.Time
	}
	return time.Time{}
}

func nodesOfTask(r state.Reader, task *object.VolumeTask) (nodes []*corev1.Node) {
	for _, name := range []string{task.Spec.SourceNode, task.Spec.Node} {
		if node, ok := state.Get[*corev1.Node](r, state.Key{Name: name}); ok {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// unstartedMoves returns the first volume that must move and has no task yet. It records the volumes that must move and
// cannot. This reads all claims, so it is called only when nothing else is pending.
func (c *collector) unstartedMoves() []verdict.Fact {
	for claim := range state.List[*corev1.PersistentVolumeClaim](c, c.Only) {
		key := state.KeyOf(claim)
		switch move := podcontrol.MoveOf(c, claim); {
		case move.Wanted() && tables.Transfer(c, key) == nil:
			c.requeueAfter(outdatedRecheckInterval)
			action := cmp.Or(describeExpectedLoss(c, key), "is about to be moved: "+move.Reason)
			return []verdict.Fact{*pendingf("%s %s", wording.Name(claim).As(claimKind), action)}
		case move.Reason != "":
			c.unmoved = append(c.unmoved, key.String())
		}
	}
	return nil
}
