package object

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

var daemonSetWorkload = &Workload{
	Makes:    core("Pod"),
	PodSpec:  "spec.template.spec",
	Template: func(obj Object) *corev1.PodTemplateSpec { return &obj.(*appsv1.DaemonSet).Spec.Template },
	Selector: func(obj Object) *metav1.LabelSelector { return obj.(*appsv1.DaemonSet).Spec.Selector },
	Rollout:  daemonSetRollout,
	Newest:   func(Object, Object, *corev1.Pod) bool { return true },
}

func daemonSetRollout(obj Object) Rollout {
	d := obj.(*appsv1.DaemonSet)
	r := Rollout{
		Wanted:    d.Status.DesiredNumberScheduled,
		Pods:      d.Status.CurrentNumberScheduled,
		Updated:   &d.Status.UpdatedNumberScheduled,
		Ready:     d.Status.NumberReady,
		Available: d.Status.NumberAvailable,
		MinReady:  time.Duration(d.Spec.MinReadySeconds) * time.Second,
		Observed:  d.Status.ObservedGeneration >= d.Generation,
	}
	r.Done = r.Observed && r.allAvailable()
	return r
}
