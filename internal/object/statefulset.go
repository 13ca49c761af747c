package object

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

var statefulSetWorkload = &Workload{
	ChildKind:      core.WithKind("Pod"),
	StableIdentity: true,
	PodSpec:        "spec.template.spec",
	Template:       func(obj Object) *corev1.PodTemplateSpec { return &obj.(*appsv1.StatefulSet).Spec.Template },
	Selector:       func(obj Object) *metav1.LabelSelector { return obj.(*appsv1.StatefulSet).Spec.Selector },
	Rollout:        statefulSetRollout,
	IsUpToDate:     hasNewestRevision,
}

func statefulSetRollout(obj Object) Rollout {
	s := obj.(*appsv1.StatefulSet)
	desired := ptr.Deref(s.Spec.Replicas, 1)
	updated := min(s.Status.UpdatedReplicas+Partition(s), s.Status.Replicas) // count Pods below the partition
	r := Rollout{
		Desired:   desired,
		Pods:      s.Status.Replicas,
		Updated:   &updated,
		Ready:     s.Status.ReadyReplicas,
		Available: s.Status.AvailableReplicas,
		MinReady:  time.Duration(s.Spec.MinReadySeconds) * time.Second,
		Observed:  s.Status.ObservedGeneration >= s.Generation,
	}
	r.Done = r.Observed && r.allAvailable()
	for _, c := range s.Status.Conditions {
		if c.Type == AwaitingImages {
			r.WaitingFor = c.Message
			r.WaitingSince = c.LastTransitionTime.Time
			r.LacksNode = c.Reason == corev1.PodReasonUnschedulable
		}
		if c.Type != StatefulSetProgressing {
			continue
		}
		r.Held = c.Reason == ReasonHeld
		r.Timed = c.Reason != ReasonComplete
		r.Completed = r.Observed && !r.Timed
		r.Done = r.Done && !r.Held
		r.Message = c.Message
		if c.Reason == ReasonTimedOut {
			r.Failed = MissedDeadline
		}
	}
	r.WaitingFor = cmp.Or(r.WaitingFor, legacyAwaitedImages(r.Message))
	return r
}

// StatefulSetProgressing is the condition that reports the progress of a StatefulSet's rollout. In Kubernetes only
// Deployments have it.
const StatefulSetProgressing appsv1.StatefulSetConditionType = "Progressing"

// ReasonComplete is the reason of StatefulSetProgressing when nothing is left to do.
const ReasonComplete = "Complete"

// Partition returns how many Pods of a StatefulSet a template change does not update. These are the Pods with the
// lowest ordinals. With the strategy OnDelete, no Pod is updated.
func Partition(s *appsv1.StatefulSet) int32 {
	desired := ptr.Deref(s.Spec.Replicas, 1)
	strategy := &s.Spec.UpdateStrategy
	if strategy.Type == appsv1.OnDeleteStatefulSetStrategyType {
		return desired
	}
	if strategy.RollingUpdate == nil {
		return 0
	}
	return min(ptr.Deref(strategy.RollingUpdate.Partition, 0), desired)
}

// FirstOrdinal returns the ordinal of a StatefulSet's first Pod.
func FirstOrdinal(s *appsv1.StatefulSet) int {
	if s.Spec.Ordinals == nil {
		return 0
	}
	return int(s.Spec.Ordinals.Start)
}

// SplitOrdinal splits a Pod's name into its StatefulSet and its ordinal: web and 2 for web-2.
func SplitOrdinal(pod string) (set string, ordinal int, ok bool) {
	i := strings.LastIndexByte(pod, '-')
	if i <= 0 {
		return "", 0, false
	}
	ordinal, err := strconv.Atoi(pod[i+1:])
	if err != nil || strconv.Itoa(ordinal) != pod[i+1:] { // a StatefulSet never names a Pod web-02
		return "", 0, false
	}
	return pod[:i], ordinal, true
}

// hasNewestRevision reports whether a Pod has the StatefulSet's newest revision, or is below the partition.
func hasNewestRevision(top, _ Object, pod *corev1.Pod) bool {
	s := top.(*appsv1.StatefulSet)
	if pod.Labels[appsv1.ControllerRevisionHashLabelKey] == s.Status.UpdateRevision {
		return true
	}
	_, ordinal, ok := SplitOrdinal(pod.Name)
	return ok && ordinal < FirstOrdinal(s)+int(Partition(s))
}
