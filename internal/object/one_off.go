package object

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// OneOffAnnotation marks a Pod that `exec --fresh` has asked for. Its value is the time until which that command keeps
// it. Such a Pod has no owner, is not declared, and never starts its container. It needs EnvironmentsLevel.
const OneOffAnnotation = "mainstay.dev/one-off-until"

// IsOneOff reports whether an object is a Pod with OneOffAnnotation.
func IsOneOff(obj metav1.Object) bool { return !OneOffUntil(obj).IsZero() }

// OneOffUntil returns the time in OneOffAnnotation, or zero.
func OneOffUntil(obj metav1.Object) time.Time {
	text := obj.GetAnnotations()[OneOffAnnotation]
	if text == "" || metav1.GetControllerOfNoCopy(obj) != nil {
		return time.Time{}
	}
	until, _ := time.Parse(time.RFC3339, text) // zero if it is invalid
	return until
}
