package kube

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/core"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func validateReplicationControllerCreate(rc *core.ReplicationController) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(rc.Spec.Template, nil)
	return corevalidation.ValidateReplicationController(rc, opts)
}

func validateReplicationControllerUpdate(rc, old *core.ReplicationController) field.ErrorList {
	opts := pod.GetValidationOptionsFromPodTemplate(rc.Spec.Template, old.Spec.Template)
	return corevalidation.ValidateReplicationControllerUpdate(rc, old, opts)
}

func strictReplicationController(rc *corev1.ReplicationController) field.ErrorList {
	errs := append(strictOrderedMeta(rc, rc.Annotations), strictReplicas(rc.Spec.Replicas)...)
	return append(errs, strictTemplate(object.KindOf(rc).Workload.Template(rc))...)
}

func replicationControllerRow(r *row, rc *corev1.ReplicationController) {
	r.name()
	r.integer("Desired", "The desired number of Pods.", int64(ptr.Deref(rc.Spec.Replicas, 0)))
	r.integer("Current", "The current number of Pods.", int64(rc.Status.Replicas))
	r.integer("Ready", "The number of ready Pods.", int64(rc.Status.ReadyReplicas))
	r.age()
	r.containers(object.KindOf(rc).Workload.Template(rc))
	r.selector(labels.FormatLabels(rc.Spec.Selector))
}
