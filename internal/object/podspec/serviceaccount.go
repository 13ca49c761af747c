package podspec

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Every namespace has these two objects, even if no repository declares them.
const (
	DefaultAccount = "default"          // the ServiceAccount of Pods that name none
	RootCA         = "kube-root-ca.crt" // the ConfigMap with the certificates of the cluster's CA
)

// AccountOf returns the name of a Pod's ServiceAccount.
func AccountOf(spec *corev1.PodSpec) string {
	return cmp.Or(spec.ServiceAccountName, spec.DeprecatedServiceAccount, DefaultAccount)
}

// MountsAccount reports whether a Pod's containers get an automounted service account token. Admission decides this
// when the Pod is created, so the result is false for Pods that were created before the cluster had service accounts.
func MountsAccount(pod *corev1.Pod) bool {
	return pod.Spec.AutomountServiceAccountToken != nil && *pod.Spec.AutomountServiceAccountToken
}

// ProjectedTokens returns the tokens that a Pod's mounted volumes ask for.
func ProjectedTokens(spec *corev1.PodSpec) (all []*corev1.ServiceAccountTokenProjection) {
	for _, v := range object.MountedVolumes(spec) {
		all = append(all, VolumeTokens(v)...)
	}
	return all
}

// VolumeTokens returns the tokens that a volume asks for.
func VolumeTokens(v *corev1.Volume) (all []*corev1.ServiceAccountTokenProjection) {
	if v.Projected == nil {
		return nil
	}
	for _, source := range v.Projected.Sources {
		if source.ServiceAccountToken != nil {
			all = append(all, source.ServiceAccountToken)
		}
	}
	return all
}
