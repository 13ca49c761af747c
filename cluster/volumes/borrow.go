package volumes

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Provider returns the claim whose volume the Pods of a claim mount: the claim itself, or its lender. It returns nil if
// the lender is missing, or if the claim's Namespace does not list the lender's Docker volume as external.
func Provider(r state.Reader, claim *corev1.PersistentVolumeClaim) *corev1.PersistentVolumeClaim {
	text, borrows := claim.Annotations[dockeropts.LenderAnnotation]
	if !borrows {
		return claim
	}
	var key state.Key
	key.Namespace, key.Name, _ = strings.Cut(text, "/")
	own := state.Key{Namespace: claim.Namespace, Name: strings.TrimSuffix(claim.Name, dockeropts.BorrowerSuffix)}
	if wanted := tables.DockerVolumeOf(r, own); !wanted.External || wanted.Name != tables.DockerVolumeOf(r, key).Name {
		return nil
	}
	lender, _ := state.Get[*corev1.PersistentVolumeClaim](r, key)
	return lender
}

// PodsBorrowing returns the Pods that may be using a claim's volume through other claims. It reads all claims.
func PodsBorrowing(r state.Reader, lender state.Key) (pods []*corev1.Pod) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
		if claim.Annotations[dockeropts.LenderAnnotation] == lender.String() {
			pods = append(pods, PodsUsing(r, state.KeyOf(claim))...)
		}
	}
	return pods
}
