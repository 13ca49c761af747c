package kube

import (
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	nodeapi "k8s.io/kubernetes/pkg/apis/node"
	nodevalidation "k8s.io/kubernetes/pkg/apis/node/validation"
	"k8s.io/kubernetes/pkg/apis/scheduling"
	schedulingvalidation "k8s.io/kubernetes/pkg/apis/scheduling/validation"
	"k8s.io/utils/ptr"
)

// validatePriorityClassCreate also validates updates, so the value may change. In Kubernetes, users delete and recreate
// the class instead. That is not possible here: the loader rejects a commit that removes a class while Pods refer to
// it.
func validatePriorityClassCreate(c *scheduling.PriorityClass) field.ErrorList {
	return schedulingvalidation.ValidatePriorityClass(c)
}

// validateRuntimeClassCreate also validates updates. Planning rejects a new handler while Pods run with the old one.
func validateRuntimeClassCreate(c *nodeapi.RuntimeClass) field.ErrorList {
	return nodevalidation.ValidateRuntimeClass(c)
}

func priorityClassRow(r *row, c *schedulingv1.PriorityClass) {
	policy := string(ptr.Deref(c.PreemptionPolicy, ""))
	r.name()
	r.integer("Value", "The priority of its Pods.", int64(c.Value))
	r.boolean("Global-Default", "Whether it applies to Pods that name no class.", c.GlobalDefault)
	r.age()
	r.text("PreemptionPolicy", "Whether its Pods may evict Pods of lower priority.", policy)
}

func runtimeClassRow(r *row, c *nodev1.RuntimeClass) {
	r.name()
	r.text("Handler", "The Docker runtime that runs its Pods.", c.Handler)
	r.age()
}
