package revision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// lagging is a declared workload or Pod that is not up to date and available.
type lagging struct {
	// message names the object and tells what it waits for. It may have to read all Pods, so it is called only for the
	// one object that the revision's message is about.
	message func() string
	failed  bool          // its controller has given up
	held    bool          // it waits for another workload
	object  object.Object // always set if failed is true; otherwise it may be nil
}

// laggingWith returns a lagging object with a message that needs no Pods.
func laggingWith(format string, args ...any) *lagging {
	return &lagging{message: func() string { return fmt.Sprintf(format, args...) }}
}

// unfinished returns the declared workloads and Pods that are not up to date and available, in a fixed order.
func unfinished(r state.Reader) []lagging {
	var open, jobs []lagging
	var kind object.Kind
	var keys []state.Key // of that kind; reading them together is faster
	for source := range state.List[*object.Source](r, "") {
		if source.Run() != "" {
			if found := declaredJob(r, source); found != nil {
				jobs = append(jobs, *found)
			}
			continue
		}
		if source.Spec.Kind != kind.Kind {
			open = append(open, unfinishedOf(r, kind, keys)...)
			kind, _ = object.ByGVK(schema.FromAPIVersionAndKind(source.Spec.APIVersion, source.Spec.Kind))
			keys = keys[:0]
		}
		keys = append(keys, state.Key{Namespace: source.Namespace, Name: source.Spec.Name})
	}
	open = slices.Concat(open, unfinishedOf(r, kind, keys), jobs)
	// The revision's message is about the first one, which should be one that the others wait for.
	if first := slices.IndexFunc(open, func(l lagging) bool { return !l.held }); first > 0 {
		open[0], open[first] = open[first], open[0]
	}
	return open
}

// unfinishedOf is like unfinished for the declared objects of one kind.
func unfinishedOf(r state.Reader, kind object.Kind, keys []state.Key) (open []lagging) {
	isPod := kind.Kind == "Pod"
	if kind.Workload == nil && !isPod {
		return nil
	}
	for i, obj := range state.GetAll(r, kind, keys) {
		var found *lagging
		switch {
		case obj == nil:
			found = laggingWith("%s %s is being made anew", kind.Kind, keys[i])
		case isPod:
			found = bare(r, obj.(*corev1.Pod))
		default:
			found = workload(r, obj)
		}
		if found != nil {
			open = append(open, *found)
		}
	}
	return open
}

// workload describes how a workload lags. It returns nil if the workload is up to date and available.
func workload(r state.Reader, obj object.Object) *lagging {
	kind := object.KindOf(obj)
	name := fmt.Sprintf("%s %s", kind.Kind, state.KeyOf(obj))
	rollout := kind.Workload.Rollout(obj)
	switch {
	case rollout.Done:
		return nil
	case !rollout.Observed:
		return laggingWith("%s: not looked at yet", name)
	}
	if why := podcontrol.Held(r, obj); why != "" && why == rollout.Message {
		return &lagging{held: true, message: func() string { return name + " " + why }}
	}
	return &lagging{failed: rollout.Failed != "", object: obj, message: func() string {
		message := join(name+": "+shortfall(&rollout), cmp.Or(worst(r, obj), rollout.Awaits))
		if rollout.Failed != "" {
			message += " (" + rollout.Failed + ")"
		}
		return message
	}}
}

// shortfall returns how many Pods a workload lacks.
func shortfall(r *object.Rollout) string {
	if r.Updated == nil {
		return fmt.Sprintf("%d of %d Pods available", r.Available, r.Wanted)
	}
	updated, old := *r.Updated, r.Pods-*r.Updated
	switch {
	case updated < r.Wanted:
		return fmt.Sprintf("%d of %d Pods updated", updated, r.Wanted)
	case old == 1 && r.Available >= r.Wanted:
		return "1 old Pod runs until a new one is ready"
	case old > 0 && r.Available >= r.Wanted:
		return fmt.Sprintf("%d old Pods run until new ones are ready", old)
	case old > 0:
		return fmt.Sprintf("%d of %d Pods updated, %d old still there, %d available",
			updated, r.Wanted, old, r.Available)
	}
	return fmt.Sprintf("%d of %d updated Pods available", r.Available, r.Wanted)
}

// bare is like workload for a declared Pod.
func bare(r state.Reader, pod *corev1.Pod) *lagging {
	name := "Pod " + state.KeyOf(pod).String()
	switch {
	case pod.DeletionTimestamp != nil:
		return laggingWith("%s: the one before it is stopping", name)
	case replaced(pod):
		return &lagging{message: func() string { return name + ": " + imagesMissing(r, pod) }}
	case object.Resizing(pod) != "":
		return laggingWith("%s: %s", name, object.Resizing(pod))
	case pod.Status.Phase == corev1.PodSucceeded || object.PodReady(pod):
		return nil
	case object.PodCondition(pod, corev1.DisruptionTarget).Reason == corev1.PodReasonTerminationByKubelet:
		return laggingWith("%s was evicted by node %s and will be created again", name, pod.Spec.NodeName)
	case pod.Status.Phase == corev1.PodFailed:
		return &lagging{failed: true, object: pod, message: func() string { return join(name+" failed", stuck(pod)) }}
	}
	return &lagging{message: func() string { return name + ": " + cmp.Or(reason(r, pod), "not ready yet") }}
}

// replaced reports whether the Pod's spec has changed in Git.
func replaced(pod *corev1.Pod) bool {
	_, replaced := object.ReplacementImages(pod)
	return replaced
}

// imagesMissing tells why a Pod with an outdated spec is still running.
func imagesMissing(r state.Reader, pod *corev1.Pod) string {
	images, _ := object.ReplacementImages(pod)
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName})
	if !ok {
		return "the one before it is about to stop"
	}
	missing := podcontrol.Absent(r, node, images)
	if len(missing) == 0 {
		return "the one before it is about to stop"
	}
	return fmt.Sprintf("the one before it runs on, for image %s is not yet on node %s%s",
		strings.Join(missing, ", "), node.Name, podcontrol.PullError(node))
}

// lacking reports whether a Pod of a workload is not ready but should be, or keeps its successor from starting.
func lacking(pod *corev1.Pod) bool {
	held := pod.DeletionTimestamp != nil && stuck(pod) != ""
	return (podcontrol.Active(pod) || held) && !object.PodReady(pod) && metav1.GetControllerOfNoCopy(pod) != nil
}
