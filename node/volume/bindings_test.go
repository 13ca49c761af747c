package volume

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// After the cluster's state is lost and recreated, a volume is bound to the claim that its node has recorded.
func TestDriverVolumeNamesItsLastClaim(t *testing.T) {
	bindings := NewBindings(t.TempDir())
	labelled := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}
	labelled.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.DockerVolumes, VolumeHandle: "pv"}
	labelled.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "first"}
	renamed := labelled.DeepCopy()
	renamed.Spec.ClaimRef.Name = "second"
	renamed.Annotations = map[string]string{provision.FormerClaimsAnnotation: "first"}
	check(t, bindings.save(renamed))
	got := bindings.WithLastClaim(&labelled)
	if got.Spec.ClaimRef.Name != "second" || len(provision.FormerClaims(&got)) != 1 {
		t.Errorf("the volume is of claim %s, formerly of %v", got.Spec.ClaimRef.Name, provision.FormerClaims(&got))
	}
}
