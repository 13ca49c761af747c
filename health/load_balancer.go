package health

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// reasonBeingExposed means that a LoadBalancer has changed, and its ports or address have not been allocated yet.
const reasonBeingExposed = "BeingExposed"

// judgeLoadBalancer checks that a Service has the ports or the address that it asks for.
func judgeLoadBalancer(in *inputs, svc *corev1.Service) verdict {
	subject := RefOf(svc)
	if in.expected(subject).Exposed && awaitsAllocation(svc) {
		return newVerdict(subject, Progressing, reasonBeingExposed, subject.String()+" is being exposed", "")
	}
	symptom := ServiceSymptom(svc)
	if symptom == nil {
		return verdict{}
	}
	v := symptom.verdict(subject, subject.String())
	v.Steps[0].Command = in.command("describe", subject)
	return v
}

// ServiceSymptom returns nil unless a Service of type LoadBalancer lacks a port or an address.
func ServiceSymptom(svc *corev1.Service) *Symptom {
	if c := apimeta.FindStatusCondition(svc.Status.Conditions, corev1.LoadBalancerPortsError); c != nil {
		return degradedBy(c, ReasonNotExposed, "is not exposed as declared")
	}
	return nil
}

// isExposed reports whether a Service is a LoadBalancer that has all its ports, or its address.
func isExposed(svc *corev1.Service) bool {
	return traffic.HasBalancerAllocation(svc) && ServiceSymptom(svc) == nil
}

// awaitsAllocation reports whether the allocation and the status of a LoadBalancer are those of an earlier spec.
func awaitsAllocation(svc *corev1.Service) bool {
	if svc.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return false
	}
	if c := apimeta.FindStatusCondition(svc.Status.Conditions, corev1.LoadBalancerPortsError); c != nil {
		return c.ObservedGeneration != svc.Generation
	}
	allocation := traffic.BalancerOf(svc)
	if allocation.Address != "" {
		return svc.Spec.LoadBalancerIP != "" && svc.Spec.LoadBalancerIP != allocation.Address
	}
	return slices.ContainsFunc(svc.Spec.Ports, func(port corev1.ServicePort) bool {
		return !slices.Contains(allocation.Ports, traffic.FormatPort(&port))
	})
}

// hasLostExposure reports whether a LoadBalancer that lacks a port or an address had them before the active revision.
// An address that it still has may only lack a node that announces it.
func (s *snapshot) hasLostExposure(subject Ref) bool {
	svc, exists := objectOf(s.view, subject).(*corev1.Service)
	if !exists || !s.expected(subject).Exposed || svc.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return false
	}
	return !traffic.IsInternalBalancer(svc) && traffic.BalancerOf(svc).Address == ""
}
