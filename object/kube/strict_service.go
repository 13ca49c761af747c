package kube

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
)

// EndpointSliceManager is the value of the managed-by label on the EndpointSlices that a cluster below level 4 creates.
const EndpointSliceManager = "endpointslice.mainstay.dev"

// KeptByCluster returns why a repository may declare neither a Service nor its endpoints: the cluster itself maintains
// it. It returns "" for all other Services.
func KeptByCluster(namespace, service string) string {
	switch {
	case service == "kubernetes" && (namespace == "" || namespace == metav1.NamespaceDefault):
		return "the Service kubernetes in namespace default leads to the cluster's own API and is not declared: " +
			"give yours another name"
	case service == object.NameService && namespace == object.NameServiceNamespace:
		return "the Service kube-dns in namespace kube-system leads to the nodes, " +
			"which answer names themselves, and is not declared: remove it, or give yours another name"
	}
	return ""
}

func strictService(svc *corev1.Service) field.ErrorList {
	errs := strictMeta(svc)
	if why := KeptByCluster(svc.Namespace, svc.Name); why != "" {
		errs = append(errs, field.Forbidden(field.NewPath("metadata", "name"), why))
	}
	if svc.Annotations[corev1.AnnotationLoadBalancerSourceRangesKey] != "" {
		at := field.NewPath("metadata", "annotations").Key(corev1.AnnotationLoadBalancerSourceRangesKey)
		errs = append(errs, field.Forbidden(at, "write the ranges into spec.loadBalancerSourceRanges"))
	}
	for i, port := range svc.Spec.Ports {
		if port.NodePort != 0 && (port.NodePort < minNodePort || port.NodePort > maxNodePort) {
			errs = append(errs, field.Invalid(field.NewPath("spec", "ports").Index(i).Child("nodePort"), port.NodePort,
				fmt.Sprintf("must be between %d and %d", minNodePort, maxNodePort)))
		}
	}
	return errs
}

// strictEndpointSlice refuses slices that belong to no Service, and those that the endpoints controller would treat as
// its own.
func strictEndpointSlice(s *discoveryv1.EndpointSlice) field.ErrorList {
	errs := strictMeta(s)
	labels := field.NewPath("metadata", "labels")
	serviceName := labels.Key(discoveryv1.LabelServiceName)
	if s.Labels[discoveryv1.LabelServiceName] == "" {
		errs = append(errs, field.Required(serviceName, "name the Service that the endpoints are of"))
	}
	if why := KeptByCluster(s.Namespace, s.Labels[discoveryv1.LabelServiceName]); why != "" {
		errs = append(errs, field.Forbidden(serviceName, why))
	}
	if s.Labels[discoveryv1.LabelManagedBy] == EndpointSliceManager {
		const detail = EndpointSliceManager + " marks what the cluster itself keeps: use another value, or none"
		errs = append(errs, field.Forbidden(labels.Key(discoveryv1.LabelManagedBy), detail))
	}
	return errs
}
