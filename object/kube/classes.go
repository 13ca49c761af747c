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

// createPriorityClass also validates changes. Kubernetes forbids a new value, but here nobody could delete the class
// and create it again: the loader rejects a commit without it while Pods name it.
func createPriorityClass(c *scheduling.PriorityClass) field.ErrorList {
	return schedulingvalidation.ValidatePriorityClass(c)
}

// createRuntimeClass also validates changes. The plan refuses a new handler while Pods run with the old one.
func createRuntimeClass(c *nodeapi.RuntimeClass) field.ErrorList {
	return nodevalidation.ValidateRuntimeClass(c)
}

var priorityClassPrinter = columns(priorityClassCells,
	nameColumn,
	number("Value", "The priority of its Pods."),
	boolean("Global-Default", "Whether it applies to Pods that name no class."),
	ageColumn,
	text("PreemptionPolicy", "Whether its Pods may evict Pods of lower priority."))

func priorityClassCells(c *schedulingv1.PriorityClass) []any {
	policy := string(ptr.Deref(c.PreemptionPolicy, ""))
	return []any{c.Name, int64(c.Value), c.GlobalDefault, age(c.CreationTimestamp), policy}
}

var runtimeClassPrinter = columns(func(c *nodev1.RuntimeClass) []any {
	return []any{c.Name, c.Handler, age(c.CreationTimestamp)}
}, nameColumn, text("Handler", "The engine's runtime that runs its Pods."), ageColumn)
