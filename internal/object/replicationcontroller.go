package object

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

var replicationControllerWorkload = &Workload{
	ChildKind: core.WithKind("Pod"),
	PodSpec:   "spec.template.spec",
	Template:  replicationControllerTemplate,
	Selector: func(obj Object) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchLabels: obj.(*corev1.ReplicationController).Spec.Selector}
	},
	Rollout:    replicationControllerRollout,
	IsUpToDate: func(Object, Object, *corev1.Pod) bool { return true }, // it never replaces a Pod
}

// replicationControllerTemplate returns an empty template if there is none. Validation rejects such an object.
func replicationControllerTemplate(obj Object) *corev1.PodTemplateSpec {
	if template := obj.(*corev1.ReplicationController).Spec.Template; template != nil {
		return template
	}
	return &corev1.PodTemplateSpec{}
}

func replicationControllerRollout(obj Object) Rollout {
	rc := obj.(*corev1.ReplicationController)
	r := Rollout{
		Desired:   ptr.Deref(rc.Spec.Replicas, 1),
		Pods:      rc.Status.Replicas,
		Ready:     rc.Status.ReadyReplicas,
		Available: rc.Status.AvailableReplicas,
		MinReady:  time.Duration(rc.Spec.MinReadySeconds) * time.Second,
		Observed:  rc.Status.ObservedGeneration >= rc.Generation,
	}
	for _, c := range rc.Status.Conditions {
		if c.Type == ReasonHeld {
			r.Held, r.Message = true, c.Message
		}
	}
	r.Done = r.Observed && r.allAvailable()
	return r
}
