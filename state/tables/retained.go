package tables

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
)

// These indexes find retained objects by namespace.
var (
	retainedConfigMaps = state.NewIndex("retained", retainedKeys[*corev1.ConfigMap])
	retainedSecrets    = state.NewIndex("retained", retainedKeys[*corev1.Secret])
	retainedAccounts   = state.NewIndex("retained", retainedKeys[*corev1.ServiceAccount])
	retainedServices   = state.NewIndex("retained", retainedKeys[*corev1.Service])
)

func retainedKeys[T object.Object](o T) []string {
	if !retention.IsRetained(o) {
		return nil
	}
	return []string{o.GetNamespace()}
}

// Retained returns the objects of a namespace that were removed from the repository while Pods still needed them.
func Retained(r state.Reader, namespace string) (all []object.Object) {
	for o := range state.ListBy(r, retainedConfigMaps, namespace) {
		all = append(all, o)
	}
	for o := range state.ListBy(r, retainedSecrets, namespace) {
		all = append(all, o)
	}
	for o := range state.ListBy(r, retainedAccounts, namespace) {
		all = append(all, o)
	}
	for o := range state.ListBy(r, retainedServices, namespace) {
		all = append(all, o)
	}
	return all
}
