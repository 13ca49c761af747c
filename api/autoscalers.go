package api

import (
	"encoding/json"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// autoscalersV1Kind is the older version of HorizontalPodAutoscaler. Dashboards still read it.
var autoscalersV1Kind = object.Kind{
	GroupVersionKind: autoscalingv1.SchemeGroupVersion.WithKind("HorizontalPodAutoscaler"),
	Resource:         "horizontalpodautoscalers",
	ShortNames:       []string{"hpa"},
	Namespaced:       true,
	New:              func() object.Object { return &autoscalingv1.HorizontalPodAutoscaler{} },
}

func isAutoscalerV1(k object.Kind) bool {
	return k.GroupVersionKind == autoscalersV1Kind.GroupVersionKind
}

// storedAs returns the version of a kind that the store has.
func storedAs(k object.Kind) object.Kind {
	if isAutoscalerV1(k) {
		return object.KindFor[*autoscalingv2.HorizontalPodAutoscaler]()
	}
	return k
}

// toAutoscalerV1 converts a stored autoscaler to autoscaling/v1, whose only metric is the utilization of cpu.
func toAutoscalerV1(obj object.Object) object.Object {
	a := obj.(*autoscalingv2.HorizontalPodAutoscaler)
	v1 := &autoscalingv1.HorizontalPodAutoscaler{
		TypeMeta:   typeOf(autoscalersV1Kind),
		ObjectMeta: a.ObjectMeta,
		Spec: autoscalingv1.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv1.CrossVersionObjectReference(a.Spec.ScaleTargetRef),
			MinReplicas:    a.Spec.MinReplicas,
			MaxReplicas:    a.Spec.MaxReplicas,
		},
		Status: autoscalingv1.HorizontalPodAutoscalerStatus{
			ObservedGeneration: a.Status.ObservedGeneration,
			LastScaleTime:      a.Status.LastScaleTime,
			CurrentReplicas:    a.Status.CurrentReplicas,
			DesiredReplicas:    a.Status.DesiredReplicas,
		},
	}
	for _, m := range a.Spec.Metrics {
		if r := m.Resource; r != nil && r.Name == corev1.ResourceCPU && r.Target.AverageUtilization != nil {
			v1.Spec.TargetCPUUtilizationPercentage = r.Target.AverageUtilization
		}
	}
	for _, m := range a.Status.CurrentMetrics {
		if r := m.Resource; r != nil && r.Name == corev1.ResourceCPU && r.Current.AverageUtilization != nil {
			v1.Status.CurrentCPUUtilizationPercentage = r.Current.AverageUtilization
		}
	}
	return v1
}

// autoscalerV1Declaration returns the manifest in force for an autoscaler, as far as autoscaling/v1 can express it.
// So a patch in that version is tried as a commit that rewrites the manifest in it, without the other metrics.
func autoscalerV1Declaration(view *state.Snapshot, key state.Key) ([]byte, bool) {
	declared, ok := declarationOf(view, storedAs(autoscalersV1Kind), key)
	stored := &autoscalingv2.HorizontalPodAutoscaler{}
	if !ok || json.Unmarshal(declared, stored) != nil {
		return nil, false
	}
	declared, err := json.Marshal(toAutoscalerV1(stored))
	return declared, err == nil
}

func referenceCell(obj object.Object) string {
	target := obj.(*autoscalingv1.HorizontalPodAutoscaler).Spec.ScaleTargetRef
	return target.Kind + "/" + target.Name
}
