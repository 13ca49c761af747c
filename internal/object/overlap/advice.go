package overlap

import (
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// SharedLine is what declares a volume of a Compose project shared.
const SharedLine = "x-mainstay: {shared: true}"

// HealthcheckLine returns a healthcheck for a service that serves HTTP on a port.
func HealthcheckLine(port int32) string {
	return fmt.Sprintf("healthcheck: {test: [CMD, curl, -f, 'http://localhost:%d/']}", port)
}

// VolumesToShare returns the claims of the named volumes that keep a Compose service from overlapping. It returns nil
// if declaring them shared would not be enough. lookUp returns nil for a claim that does not exist.
func VolumesToShare(
	d *appsv1.Deployment, lookUp func(name string) *corev1.PersistentVolumeClaim,
) (claims []*corev1.PersistentVolumeClaim) {
	if !IsPreferred(d) {
		return nil
	}
	spec := &d.Spec.Template.Spec
	for _, v := range spec.Volumes {
		if v.PersistentVolumeClaim == nil || !MayWrite(spec, v.PersistentVolumeClaim.ClaimName) {
			continue
		}
		switch claim := lookUp(v.PersistentVolumeClaim.ClaimName); {
		case claim == nil || IsShared(claim):
		case canBeShared(claim):
			claims = append(claims, claim)
		default:
			return nil
		}
	}
	return claims
}

// canBeShared reports whether a claim is a named volume of its own project, and the user has not said anything yet.
func canBeShared(claim *corev1.PersistentVolumeClaim) bool {
	isOwn := claim.Labels[dockeropts.ComposeVolumeLabel] != "" && claim.Annotations[dockeropts.LenderAnnotation] == ""
	return isOwn && claim.Annotations[object.SharedAnnotation] == ""
}
