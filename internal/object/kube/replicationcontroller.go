package kube

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/core"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"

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
