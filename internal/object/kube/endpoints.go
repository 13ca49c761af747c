//lint:file-ignore SA1019 Endpoints are deprecated, but repositories still declare them

package kube

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

func strictEndpoints(e *corev1.Endpoints) field.ErrorList {
	errs := strictMeta(e)
	if why := ReservedServiceReason(e.Namespace, e.Name); why != "" {
		errs = append(errs, field.Forbidden(field.NewPath("metadata", "name"), why))
	}
	for i, subset := range e.Subsets {
		at := field.NewPath("subsets").Index(i)
		errs = append(errs, onlyIPv4(at.Child("addresses"), subset.Addresses)...)
		errs = append(errs, onlyIPv4(at.Child("notReadyAddresses"), subset.NotReadyAddresses)...)
	}
	return errs
}

func onlyIPv4(at *field.Path, addresses []corev1.EndpointAddress) (errs field.ErrorList) {
	for i, address := range addresses {
		if strings.Contains(address.IP, ":") {
			const detail = "Services support only IPv4: use an IPv4 address, or a Service of type ExternalName"
			errs = append(errs, field.Invalid(at.Index(i).Child("ip"), address.IP, detail))
		}
	}
	return errs
}
