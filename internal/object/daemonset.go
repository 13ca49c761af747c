package object

import (
	"cmp"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

var daemonSetWorkload = &Workload{
	ChildKind:  core.WithKind("Pod"),
	PodSpec:    "spec.template.spec",
	Template:   func(obj Object) *corev1.PodTemplateSpec { return &obj.(*appsv1.DaemonSet).Spec.Template },
	Selector:   func(obj Object) *metav1.LabelSelector { return obj.(*appsv1.DaemonSet).Spec.Selector },
	Rollout:    daemonSetRollout,
	IsUpToDate: hasNewestDaemonRevision,
}

// The conditions of a DaemonSet. Kubernetes has neither.
const (
	// DaemonSetProgressing reports the progress of a rollout, as StatefulSetProgressing does.
	DaemonSetProgressing appsv1.DaemonSetConditionType = "Progressing"
	// DaemonSetRevision has the name of the newest ControllerRevision as its message. It stands in for the field
	// status.updateRevision, which only StatefulSets have.
	DaemonSetRevision appsv1.DaemonSetConditionType = "UpdateRevision"
)

// DaemonSetRevisionRecord is the message of DaemonSetRevision.
var DaemonSetRevisionRecord = &record.Condition[string]{Type: string(DaemonSetRevision), Format: record.Format[string]{
	Syntax: "NAME",
	Print:  func(name string) string { return name },
	Parse:  func(name string) (string, error) { return name, nil },
}}

// DaemonSetCondition returns the DaemonSet's condition of the given type, or the zero value if there is none.
func DaemonSetCondition(d *appsv1.DaemonSet, condType appsv1.DaemonSetConditionType) appsv1.DaemonSetCondition {
	for _, c := range d.Status.Conditions {
		if c.Type == condType {
			return c
		}
	}
	return appsv1.DaemonSetCondition{}
}

func daemonSetRollout(obj Object) Rollout {
	d := obj.(*appsv1.DaemonSet)
	r := Rollout{
		Desired:   d.Status.DesiredNumberScheduled,
		Pods:      d.Status.CurrentNumberScheduled,
		Updated:   &d.Status.UpdatedNumberScheduled,
		Ready:     d.Status.NumberReady,
		Available: d.Status.NumberAvailable,
		MinReady:  time.Duration(d.Spec.MinReadySeconds) * time.Second,
		Observed:  d.Status.ObservedGeneration >= d.Generation,
	}
	if d.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType {
		r.Updated = &d.Status.CurrentNumberScheduled // running Pods are meant to keep their template
	}
	r.Done = r.Observed && r.allAvailable()
	progressing := DaemonSetCondition(d, DaemonSetProgressing)
	r.Held = progressing.Reason == ReasonHeld
	r.Timed = progressing.Reason != "" && progressing.Reason != ReasonComplete
	r.Completed = r.Observed && progressing.Reason == ReasonComplete
	r.Done = r.Done && !r.Held
	r.Message = progressing.Message
	awaiting := DaemonSetCondition(d, AwaitingImages)
	r.WaitingSince = awaiting.LastTransitionTime.Time
	r.LacksNode = awaiting.Reason == corev1.PodReasonUnschedulable
	// It may also wait for a node, or for a back-off to end.
	r.WaitingFor = cmp.Or(awaiting.Message, legacyAwaitedImages(r.Message), r.Message)
	if progressing.Reason == ReasonTimedOut {
		r.Failed = MissedDeadline
	}
	return r
}

// hasNewestDaemonRevision reports whether a Pod has the DaemonSet's newest revision, or the update strategy is
// OnDelete.
func hasNewestDaemonRevision(top, _ Object, pod *corev1.Pod) bool {
	d := top.(*appsv1.DaemonSet)
	newest := DaemonSetRevisionRecord.OrZero(DaemonSetCondition(d, DaemonSetRevision).Message)
	return d.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType ||
		PodRevisionHash(pod) == RevisionHash(newest)
}

// IsDaemonPod reports whether a DaemonSet controls the Pod.
func IsDaemonPod(pod *corev1.Pod) bool {
	ref := metav1.GetControllerOfNoCopy(pod)
	return ref != nil && ref.Kind == "DaemonSet"
}
