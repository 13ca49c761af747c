// Package podcontrol holds the code that Pod controllers share: how a Pod is created and deleted, when it is available,
// who may adopt it, what budgets allow, and which images its node has. It makes no decisions. Start at Delete.
package podcontrol

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Delete deletes a Pod. A Pod that is bound to a node is only marked as terminating. It is removed from the store once
// the node reports that it has stopped. Nothing changes if the Pod is already terminating.
func Delete(tx *state.Txn, pod *corev1.Pod, now time.Time) {
	if _, ok := state.Get[*corev1.Node](tx, state.Key{Name: pod.Spec.NodeName}); !ok {
		tables.RemovePod(tx, pod, now)
		return
	}
	if pod.DeletionTimestamp == nil {
		tx.Update(podstatus.MarkTerminating(pod, now))
	}
}

// DrainingPod returns a Pod of a workload that is stopping within its grace period, or nil.
func DrainingPod(r state.Reader, workload object.Object, now time.Time) *corev1.Pod {
	for pod := range tables.PodsOf(r, workload) {
		if end := pod.DeletionTimestamp; end != nil && now.Before(end.Time) && !podstatus.PodFinished(pod) {
			return pod
		}
	}
	return nil
}

// Active reports whether the Pod is neither terminating nor finished.
func Active(pod *corev1.Pod) bool { return pod.DeletionTimestamp == nil && !podstatus.PodFinished(pod) }

// CountsAsReplica reports whether a Pod is active, and no drain has asked for its successor.
func CountsAsReplica(pod *corev1.Pod) bool {
	return Active(pod) && pod.Annotations[object.ReplacedSinceAnnotation] == ""
}

// Selects reports whether a selector matches the labels. A selector that is nil, empty or invalid matches nothing.
// Selects is called for every selector of a namespace, so it compiles a selector only if it has expressions.
func Selects(s *metav1.LabelSelector, set map[string]string) bool {
	if s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
		return false
	}
	for name, value := range s.MatchLabels {
		if have, ok := set[name]; !ok || have != value {
			return false
		}
	}
	if len(s.MatchExpressions) == 0 {
		return true
	}
	compiled, err := metav1.LabelSelectorAsSelector(s)
	return err == nil && compiled.Matches(labels.Set(set))
}

// maxNamesInMessage is the maximum number of Pods listed in an Event.
const maxNamesInMessage = 5

// podsMessage returns a message such as "Created 2 pods: a, b". It names only the first maxNamesInMessage Pods.
func podsMessage(verb string, names []string) string {
	if len(names) == 1 {
		return verb + " pod: " + names[0]
	}
	message := fmt.Sprintf("%s %d pods: %s", verb, len(names),
		strings.Join(names[:min(len(names), maxNamesInMessage)], ", "))
	if len(names) > maxNamesInMessage {
		message += ", …"
	}
	return message
}

// DeleteBecause is like Delete, and records the cause as a true condition. It returns false if the Pod is gone already.
func DeleteBecause(tx *state.Txn, pod *corev1.Pod, cause corev1.PodCondition, now time.Time) (isTerminating bool) {
	Delete(tx, pod, now)
	terminating, ok := state.Get[*corev1.Pod](tx, state.KeyOf(pod))
	if !ok {
		return false
	}
	cause.Status, cause.LastTransitionTime = corev1.ConditionTrue, metav1.NewTime(now.Truncate(time.Second))
	terminating = terminating.DeepCopy()
	terminating.Status.Conditions = append(terminating.Status.Conditions, cause)
	tx.SetStatus(terminating)
	return true
}

// ReportPods emits one Event each for the deleted and the created Pods, if there are any.
func ReportPods(events event.Recorder, deleted, created []string) {
	if len(deleted) > 0 {
		events.Normal("SuccessfulDelete", podsMessage("Deleted", deleted))
	}
	if len(created) > 0 {
		events.Normal("SuccessfulCreate", podsMessage("Created", created))
	}
}

// MaxRestarts returns the highest restart count of the Pod's containers.
func MaxRestarts(pod *corev1.Pod) int32 {
	highest := int32(0)
	for i := range pod.Status.ContainerStatuses {
		highest = max(highest, pod.Status.ContainerStatuses[i].RestartCount)
	}
	return highest
}
