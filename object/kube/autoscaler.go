package kube

import (
	"fmt"
	"strconv"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/autoscaling"
	autoscalingvalidation "k8s.io/kubernetes/pkg/apis/autoscaling/validation"
)

func autoscalerOptions(a *autoscaling.HorizontalPodAutoscaler) (
	opts autoscalingvalidation.HorizontalPodAutoscalerSpecValidationOptions,
) {
	opts.MinReplicasLowerBound = 1
	opts.ScaleTargetRefValidationOptions.AllowEmptyAPIGroup = a.Spec.ScaleTargetRef.Kind == "ReplicationController"
	return opts
}

func createAutoscaler(a *autoscaling.HorizontalPodAutoscaler) field.ErrorList {
	return autoscalingvalidation.ValidateHorizontalPodAutoscaler(a, autoscalerOptions(a))
}

func updateAutoscaler(a, old *autoscaling.HorizontalPodAutoscaler) field.ErrorList {
	return autoscalingvalidation.ValidateHorizontalPodAutoscalerUpdate(a, old, autoscalerOptions(a))
}

func strictAutoscaler(a *autoscalingv2.HorizontalPodAutoscaler) field.ErrorList { return strictMeta(a) }

var autoscalerPrinter = columns(autoscalerCells,
	nameColumn,
	text("Reference", "The workload that it scales."),
	text("Targets", "The current and the target value of its metrics."),
	text("MinPods", "The fewest replicas that it may set."),
	text("MaxPods", "The most replicas that it may set."),
	text("Replicas", "The replicas that the workload has."),
	ageColumn)

func autoscalerCells(a *autoscalingv2.HorizontalPodAutoscaler) []any {
	least := "<unset>"
	if a.Spec.MinReplicas != nil {
		least = strconv.Itoa(int(*a.Spec.MinReplicas))
	}
	return []any{
		a.Name,
		a.Spec.ScaleTargetRef.Kind + "/" + a.Spec.ScaleTargetRef.Name,
		autoscalerTargets(a),
		least,
		int64(a.Spec.MaxReplicas),
		int64(a.Status.CurrentReplicas),
		age(a.CreationTimestamp),
	}
}

func autoscalerTargets(a *autoscalingv2.HorizontalPodAutoscaler) string {
	if len(a.Spec.Metrics) == 0 {
		return "<none>"
	}
	return fmt.Sprintf("%d metrics", len(a.Spec.Metrics))
}
