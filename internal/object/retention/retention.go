// Package retention marks the objects that Git no longer declares, but that Pods still need.
package retention

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// retainedAnnotation marks a ConfigMap, Secret, ServiceAccount or Service that the repository no longer declares. The
// object stays until no Pod needs it.
const retainedAnnotation = "mainstay.dev/retained"

// RetainedLevel is the minimum storage format level at which objects are retained. Older servers would never delete
// them, and would reject a commit that declares one again.
const RetainedLevel = 6

// IsRetainable reports whether an object stays after its removal from the repository while Pods need it. The default
// ServiceAccount and the root CA ConfigMap are never retained: the cluster replaces them with its own.
func IsRetainable(obj object.Object) bool {
	switch obj.(type) {
	case *corev1.ConfigMap:
		return obj.GetName() != podspec.RootCA
	case *corev1.ServiceAccount:
		return obj.GetName() != podspec.DefaultAccount
	case *corev1.Secret, *corev1.Service:
		return true
	}
	return false
}

// IsRetained reports whether an object exists only because Pods still need it.
func IsRetained(obj object.Object) bool { return obj.GetAnnotations()[retainedAnnotation] != "" }

// Retain returns a shallow copy of the object that is marked as retained.
func Retain(obj object.Object) object.Object {
	return object.WithAnnotation(obj, retainedAnnotation, "true")
}
