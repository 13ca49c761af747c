package cli

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

const (
	maxWarnings = 5
	// Older warnings say little about the present state.
	warningAge = time.Hour
)

// latestWarnings returns the warnings that may still matter, newest first.
func (in *statusInput) latestWarnings(now time.Time) []EventSummary {
	recent := []EventSummary{}
	slices.SortFunc(in.events, func(a, b *corev1.Event) int { return compareEvents(b, a) })
	pods := podsByName(in.pods)
	for _, e := range in.events {
		if len(recent) == maxWarnings {
			break
		}
		if e.Type != corev1.EventTypeWarning || now.Sub(eventTime(e)) > warningAge || isOutdated(e, pods) {
			continue
		}
		pod := pods[types.NamespacedName{Namespace: e.Namespace, Name: e.InvolvedObject.Name}]
		var reader wording.Reader
		if pod != nil {
			reader = wording.For(pod)
		}
		recent = append(recent, EventSummary{
			Time:      metav1.NewTime(eventTime(e)),
			Count:     max(e.Count, 1),
			Namespace: e.Namespace,
			Object:    eventObject(e),
			Reason:    oneLine(e.Reason),
			Message:   oneLine(reader.Event(e.Reason, e.Message)),
		})
	}
	return recent
}

func podsByName(pods []*corev1.Pod) map[types.NamespacedName]*corev1.Pod {
	byName := map[types.NamespacedName]*corev1.Pod{}
	for _, p := range pods {
		byName[types.NamespacedName{Namespace: p.Namespace, Name: p.Name}] = p
	}
	return byName
}

// isOutdated reports whether the event is about a deleted Pod, or about a failed probe of a Pod that is Ready now.
func isOutdated(e *corev1.Event, pods map[types.NamespacedName]*corev1.Pod) bool {
	if e.InvolvedObject.Kind != "Pod" {
		return false
	}
	pod, ok := pods[types.NamespacedName{Namespace: e.Namespace, Name: e.InvolvedObject.Name}]
	if !ok || e.InvolvedObject.UID != "" && e.InvolvedObject.UID != pod.UID {
		return true
	}
	return e.Reason == reasonUnhealthy && object.PodReady(pod)
}

// reasonUnhealthy is the Event reason that agents use for failed probes.
const reasonUnhealthy = "Unhealthy"

// probeMessage returns the message of the Pod's last failed probe, or "" if none has failed.
func (in *statusInput) probeMessage(pod *corev1.Pod) string {
	isAboutPod := func(e *corev1.Event) bool {
		involved := e.InvolvedObject
		return involved.Kind == "Pod" && involved.Name == pod.Name && e.Namespace == pod.Namespace &&
			(involved.UID == "" || involved.UID == pod.UID)
	}
	var last *corev1.Event
	for _, e := range in.events {
		if e.Reason == reasonUnhealthy && isAboutPod(e) && (last == nil || compareEvents(last, e) < 0) {
			last = e
		}
	}
	if last == nil {
		return ""
	}
	return oneLine(wording.For(pod).Event(last.Reason, last.Message))
}
