package kube

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// ReservedServiceReason returns why a repository may declare neither a Service nor its endpoints. Only the built-in
// Services are reserved; for all others the result is "".
func ReservedServiceReason(namespace, service string) string {
	switch {
	case service == "kubernetes" && (namespace == "" || namespace == metav1.NamespaceDefault):
		return "the Service default/kubernetes is built in, and routes to the cluster's API: " +
			"use another name"
	case service == object.DNSService && namespace == object.DNSServiceNamespace:
		return "the Service kube-system/kube-dns is built in, and routes to the DNS servers on the nodes: " +
			"remove it, or use another name"
	case service == object.UIService && namespace == object.UINamespace:
		return "the Service kube-system/mainstay-ui is built in, and routes to the web UI: use another name"
	}
	return ""
}

func strictService(svc *corev1.Service) field.ErrorList {
	errs := append(strictMeta(svc), strictServiceNames(svc)...)
	if why := ReservedServiceReason(svc.Namespace, svc.Name); why != "" {
		errs = append(errs, field.Forbidden(field.NewPath("metadata", "name"), why))
	}
	if svc.Annotations[corev1.AnnotationLoadBalancerSourceRangesKey] != "" {
		at := field.NewPath("metadata", "annotations").Key(corev1.AnnotationLoadBalancerSourceRangesKey)
		errs = append(errs, field.Forbidden(at, "is not supported: use spec.loadBalancerSourceRanges"))
	}
	for i, port := range svc.Spec.Ports {
		if port.NodePort != 0 && (port.NodePort < minNodePort || port.NodePort > maxNodePort) {
			errs = append(errs, field.Invalid(field.NewPath("spec", "ports").Index(i).Child("nodePort"), port.NodePort,
				fmt.Sprintf("must be between %d and %d", minNodePort, maxNodePort)))
		}
	}
	return errs
}

// strictEndpointSlice rejects slices that belong to no Service, and slices that the endpoints controller would treat as
// its own.
func strictEndpointSlice(s *discoveryv1.EndpointSlice) field.ErrorList {
	errs := strictMeta(s)
	labels := field.NewPath("metadata", "labels")
	serviceName := labels.Key(discoveryv1.LabelServiceName)
	if s.Labels[discoveryv1.LabelServiceName] == "" {
		errs = append(errs, field.Required(serviceName, "specify the Service that the endpoints belong to"))
	}
	if why := ReservedServiceReason(s.Namespace, s.Labels[discoveryv1.LabelServiceName]); why != "" {
		errs = append(errs, field.Forbidden(serviceName, why))
	}
	if s.Labels[discoveryv1.LabelManagedBy] == traffic.EndpointSliceManager {
		const detail = traffic.EndpointSliceManager + " is reserved: use another value, or remove the label"
		errs = append(errs, field.Forbidden(labels.Key(discoveryv1.LabelManagedBy), detail))
	}
	return errs
}
