package object

import (
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"
)

// PrometheusSpec names the Prometheus server that autoscalers query for Pods and External metrics.
type PrometheusSpec struct {
	URL string `json:"url"` // without /api/v1/query
}

// ScaleTarget returns the kind of workload that an autoscaler scales. ok is false if that kind has no replicas.
func ScaleTarget(a *autoscalingv2.HorizontalPodAutoscaler) (kind Kind, ok bool) {
	ref := a.Spec.ScaleTargetRef
	wanted := schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind()
	return findKind(func(k Kind) bool { return k.GroupKind() == wanted && replicasField(k.New()) != nil })
}

// ScaleBounds returns the lowest and the highest replica count that the autoscalers of one workload allow. If there are
// several, the autoscaler that asks for the most replicas wins, so each bound is the maximum over all autoscalers.
func ScaleBounds(all ...*autoscalingv2.HorizontalPodAutoscaler) (lowest, highest int32) {
	for _, a := range all {
		lowest = max(lowest, ptr.Deref(a.Spec.MinReplicas, 1))
		highest = max(highest, a.Spec.MaxReplicas)
	}
	return lowest, highest
}

// Replicas returns an object's spec.replicas. ok is false if its kind has no such field.
func Replicas(obj Object) (replicas int32, ok bool) {
	field := replicasField(obj)
	if field == nil {
		return 0, false
	}
	return ptr.Deref(*field, 1), true
}

// WithReplicas returns a shallow copy of a workload with spec.replicas replaced. Its kind must have that field.
func WithReplicas(workload Object, replicas int32) Object {
	scaled := ShallowCopy(workload)
	*replicasField(scaled) = &replicas
	return scaled
}

func replicasField(obj Object) **int32 {
	switch o := obj.(type) {
	case *appsv1.Deployment:
		return &o.Spec.Replicas
	case *appsv1.StatefulSet:
		return &o.Spec.Replicas
	case *appsv1.ReplicaSet:
		return &o.Spec.Replicas
	case *corev1.ReplicationController:
		return &o.Spec.Replicas
	}
	return nil
}

// MetricTarget returns the target of an autoscaler's metric, and the name of the field that holds the metric. The
// target is nil if that field is missing, which validation rejects.
func MetricTarget(m *autoscalingv2.MetricSpec) (target *autoscalingv2.MetricTarget, field string) {
	switch {
	case m.Resource != nil:
		return &m.Resource.Target, "resource"
	case m.ContainerResource != nil:
		return &m.ContainerResource.Target, "containerResource"
	case m.Pods != nil:
		return &m.Pods.Target, "pods"
	case m.External != nil:
		return &m.External.Target, "external"
	}
	return nil, ""
}

// MetricResource returns the resource that a metric measures, and the container if it measures only one. The name is ""
// for a metric that comes from Prometheus.
func MetricResource(m *autoscalingv2.MetricSpec) (name corev1.ResourceName, container string) {
	switch {
	case m.Resource != nil:
		return m.Resource.Name, ""
	case m.ContainerResource != nil:
		return m.ContainerResource.Name, m.ContainerResource.Container
	}
	return "", ""
}

// MeasuredContainers returns the containers that count toward a resource metric: the named container or, if name is "",
// all app containers and sidecars.
func MeasuredContainers(spec *corev1.PodSpec, name string) (found []*corev1.Container) {
	add := func(c *corev1.Container) {
		if name == "" || c.Name == name {
			found = append(found, c)
		}
	}
	for i := range spec.InitContainers {
		if c := &spec.InitContainers[i]; ptr.Deref(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways {
			add(c)
		}
	}
	for i := range spec.Containers {
		add(&spec.Containers[i])
	}
	return found
}
