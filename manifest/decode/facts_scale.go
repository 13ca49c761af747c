package decode

import (
	"fmt"

	autoscalingv2 "k8s.io/api/autoscaling/v2"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// ScaleFacts holds the positions that the autoscaler checks report.
type ScaleFacts struct {
	Replicas yamltree.Position   // the position of a workload's spec.replicas
	Target   yamltree.Position   // the position of an autoscaler's spec.scaleTargetRef.name
	Metrics  []yamltree.Position // the position of each of an autoscaler's metrics
}

// scaleFactsOf returns the facts of an autoscaler, or of a workload that declares replicas. Otherwise it returns nil.
func scaleFactsOf(obj object.Object, v *yamltree.Value) *ScaleFacts {
	if a, ok := obj.(*autoscalingv2.HorizontalPodAutoscaler); ok {
		f := &ScaleFacts{Metrics: make([]yamltree.Position, len(a.Spec.Metrics))}
		_, f.Target, _ = v.Lookup("spec.scaleTargetRef.name")
		for i := range f.Metrics {
			_, f.Metrics[i], _ = v.Lookup(MetricField(i))
		}
		return f
	}
	if key, replicas := v.Get("spec").Find("replicas"); replicas != nil && replicas.Type != yamltree.Null {
		return &ScaleFacts{Replicas: key.Position}
	}
	return nil
}

// MetricField returns the path of an autoscaler's metric.
func MetricField(i int) string { return fmt.Sprintf("spec.metrics[%d]", i) }
