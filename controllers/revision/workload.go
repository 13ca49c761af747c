package revision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// pendingf returns a fact with a text that needs no Pods.
func pendingf(format string, args ...any) *verdict.Fact {
	return &verdict.Fact{Basis: verdict.Observed, Text: func() string { return fmt.Sprintf(format, args...) }}
}

// pendingWorkloads returns the declared workloads and Pods that are not up to date and available, in a fixed order.
func (c *collector) pendingWorkloads() []verdict.Fact {
	var pending, jobs []verdict.Fact
	var kind object.Kind
	var keys []state.Key // keys of the current kind; reading them together is faster
	for source := range state.List[*object.Source](c, c.Only) {
		if !c.Covers(source.Namespace) {
			continue
		}
		if source.Run() != "" {
			if found := checkJob(c, source); found != nil {
				jobs = append(jobs, *found)
			}
			continue
		}
		if source.Spec.Kind != kind.Kind {
			pending = append(pending, pendingOfKind(c, kind, keys, c.now)...)
			kind, _ = object.ByGVK(schema.FromAPIVersionAndKind(source.Spec.APIVersion, source.Spec.Kind))
			keys = keys[:0]
		}
		keys = append(keys, state.Key{Namespace: source.Namespace, Name: source.Spec.Name})
	}
	pending = slices.Concat(pending, pendingOfKind(c, kind, keys, c.now), jobs)
	// The revision's message describes the first entry, so prefer a workload that is not itself waiting for another.
	first := slices.IndexFunc(pending, func(w verdict.Fact) bool { return w.State != verdict.Held })
	if first < 0 && len(jobs) > 0 {
		first = len(pending) - len(jobs) // it may wait for its earlier run
	}
	if first > 0 {
		pending[0], pending[first] = pending[first], pending[0]
	}
	return pending
}

// pendingOfKind is like pendingWorkloads for the declared objects of one kind.
func pendingOfKind(r state.Reader, kind object.Kind, keys []state.Key, now time.Time) (pending []verdict.Fact) {
	isPod := kind.Kind == "Pod"
	if kind.Workload == nil && !isPod {
		return nil
	}
	for i, obj := range state.GetAll(r, kind, keys) {
		var found *verdict.Fact
		switch {
		case obj == nil:
			found = pendingf("%s %s is being recreated", kind.Kind, keys[i])
		case isPod:
			found = withPodDeadline(r, checkPod(r, obj.(*corev1.Pod)), obj.(*corev1.Pod))
		default:
			found = checkWorkload(r, obj, now)
		}
		if found != nil {
			pending = append(pending, *found)
		}
	}
	return pending
}

// checkWorkload describes what a workload is waiting for. It returns nil if the workload is up to date and available.
func checkWorkload(r state.Reader, obj object.Object, now time.Time) *verdict.Fact {
	rollout := object.KindOf(obj).Workload.Rollout(obj)
	if rollout.Settled() {
		return nil
	}
	name := wording.Name(obj)
	if !rollout.Observed {
		return pendingf("%s: waiting for the spec update to be observed", name)
	}
	if rollout.Held {
		held := pendingf("%s %s", name, rollout.Message)
		held.State = verdict.Held
		return held
	}
	closedPort := explainClosedPort(r, obj, now)
	pending := &verdict.Fact{Object: obj, Basis: verdict.Observed, Text: func() string {
		progress := name.String() + ": " + rolloutProgress(name.Reader, &rollout)
		newPod := cmp.Or(explainWorstPod(r, obj), closedPort, explainTrial(r, obj))
		reason := cmp.Or(newPod, waitReason(&rollout), explainLongStop(r, obj))
		return joinReason(progress, reason)
	}}
	if closedPort != "" {
		pending.State = verdict.Opening
	}
	switch progress := pending.Text; {
	case rollout.Failed == object.MissedDeadline:
		pending.State = verdict.Stalled
	case rollout.Failed != "":
		pending.State = verdict.Broken
		pending.Text = func() string { return progress() + " (" + rollout.Failed + ")" }
	}
	if !rollout.Timed {
		pending.Progress = func(now time.Time) time.Time { return lastProgress(r, obj, now) }
	}
	return pending
}

// explainClosedPort names a ready Pod that keeps old ones running because it lacks one of their ports, or returns "".
// It looks only at the first new Pod, since all are alike.
func explainClosedPort(r state.Reader, workload object.Object, now time.Time) string {
	for pod := range upToDatePods(r, workload) {
		if !podcontrol.Healthy(pod) || uptime.JustStarted(pod) {
			return ""
		}
		if port := new(podcontrol.ProvenTemplates).AwaitedPort(r, pod, now); port.Number != 0 {
			return fmt.Sprintf("%s does not listen on port %d yet", wording.Short(pod), port.Number)
		}
		break
	}
	return ""
}

// waitReason says what a workload's controller is waiting for, or returns "". After a rollout, a StatefulSet may wait
// before it replaces a Pod.
func waitReason(r *object.Rollout) string {
	if r.WaitingFor == "" && !r.Timed && !r.Paused {
		return r.Message
	}
	return r.WaitingFor
}

// rolloutProgress describes how many of a workload's Pods are updated and available.
func rolloutProgress(reader wording.Reader, r *object.Rollout) string {
	pods := reader.Text(wording.Pods)
	if r.Updated == nil {
		return fmt.Sprintf("%d of %d %s available", r.Available, r.Desired, pods)
	}
	updated, old := *r.Updated, r.Pods-*r.Updated
	switch {
	case updated < r.Desired:
		return fmt.Sprintf("%d of %d %s updated", updated, r.Desired, pods)
	case old == 1 && r.Available >= r.Desired:
		return reader.Sprintf("1 old %s still running; waiting for a new %[1]s to become ready", wording.Pod)
	case old > 0 && r.Available >= r.Desired:
		return fmt.Sprintf("%d old %s still running; waiting for new %[2]s to become ready", old, pods)
	case old > 0:
		return fmt.Sprintf("%d of %d %s updated, %d old pending termination, %d available",
			updated, r.Desired, pods, old, r.Available)
	}
	return fmt.Sprintf("%d of %d updated %s available", r.Available, r.Desired, pods)
}

// checkPod is like checkWorkload for a declared Pod.
func checkPod(r state.Reader, pod *corev1.Pod) *verdict.Fact {
	name := "Pod " + state.KeyOf(pod).String()
	switch {
	case pod.DeletionTimestamp != nil:
		return pendingf("%s: the old Pod is terminating", name)
	case awaitsReplacement(pod):
		message := func() string { return name + ": " + replacementMessage(r, pod) }
		return &verdict.Fact{Basis: verdict.Observed, Text: message}
	case podspec.ResizeMessage(pod) != "":
		return pendingf("%s: %s", name, podspec.ResizeMessage(pod))
	case podspec.OutdatedContainer(pod) != "":
		return pendingf("%s: container %s is restarting with its new image", name, podspec.OutdatedContainer(pod))
	case podstatus.PodReady(pod) && uptime.JustStarted(pod):
		return pendingf("%s: waiting for it to stay up for %s", name, uptime.Minimum)
	case pod.Status.Phase == corev1.PodSucceeded || podstatus.PodReady(pod):
		return nil
	case podstatus.PodCondition(pod, corev1.DisruptionTarget).Reason == corev1.PodReasonTerminationByKubelet:
		return pendingf("%s was evicted by node %s and will be recreated", name, pod.Spec.NodeName)
	case pod.Status.Phase == corev1.PodFailed:
		message := func() string { return joinReason(name+" failed", stuckReason(pod)) }
		return &verdict.Fact{State: verdict.Broken, Basis: verdict.Observed, Object: pod, Text: message}
	}
	message := func() string { return name + ": " + cmp.Or(notReadyReason(r, pod), "not ready yet") }
	return &verdict.Fact{Basis: verdict.Observed, Text: message}
}

// awaitsReplacement reports whether the Pod's spec has changed in Git.
func awaitsReplacement(pod *corev1.Pod) bool {
	_, replaced := object.ReplacementImages(pod)
	return replaced
}

// replacementMessage says why a Pod with an outdated spec is still running.
func replacementMessage(r state.Reader, pod *corev1.Pod) string {
	images, _ := object.ReplacementImages(pod)
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName})
	if !ok {
		return "the old Pod is about to be stopped"
	}
	missing := podcontrol.ImagesToPull(node, images)
	if len(missing) == 0 {
		return "the old Pod is about to be stopped"
	}
	return fmt.Sprintf("the old Pod keeps running because image %s is not yet on node %s%s",
		strings.Join(missing, ", "), node.Name, podcontrol.PullError(node, missing...))
}

// blocksRollout reports whether a Pod of a workload is not ready but should be, or keeps its successor from starting.
func blocksRollout(pod *corev1.Pod) bool {
	stuckTerminating := pod.DeletionTimestamp != nil && stuckReason(pod) != ""
	return (podcontrol.Active(pod) || stuckTerminating) && !podstatus.PodReady(pod) &&
		metav1.GetControllerOfNoCopy(pod) != nil
}
