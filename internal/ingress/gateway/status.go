package gateway

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// features lists what the routers support, sorted, by the names used in the Gateway API's conformance tests.
var features = []gatewayv1.FeatureName{
	"GRPCRoute",
	"GRPCRouteNamedRouteRule",
	"Gateway",
	"GatewayHTTPListenerIsolation",
	"GatewayPort8080",
	"HTTPRoute",
	"HTTPRoute303RedirectStatusCode",
	"HTTPRoute307RedirectStatusCode",
	"HTTPRoute308RedirectStatusCode",
	"HTTPRouteBackendProtocolH2C",
	"HTTPRouteBackendProtocolWebSocket",
	"HTTPRouteBackendRequestHeaderModification",
	"HTTPRouteBackendTimeout",
	"HTTPRouteCORS",
	"HTTPRouteHostRewrite",
	"HTTPRouteMethodMatching",
	"HTTPRouteNamedRouteRule",
	"HTTPRouteParentRefPort",
	"HTTPRoutePathRedirect",
	"HTTPRoutePathRewrite",
	"HTTPRoutePortRedirect",
	"HTTPRouteQueryParamMatching",
	"HTTPRouteRequestMirror",
	"HTTPRouteRequestMultipleMirrors",
	"HTTPRouteRequestPercentageMirror",
	"HTTPRouteRequestTimeout",
	"HTTPRouteResponseHeaderModification",
	"HTTPRouteSchemeRedirect",
	"ReferenceGrant",
}

// conditionWriter sets the conditions of one object. A condition whose status is unchanged keeps its transition time.
type conditionWriter struct {
	generation int64
	now        time.Time
}

// set adds or updates a condition. If problem is not "", the condition is False and problem is its message.
func (c conditionWriter) set(conditions *[]metav1.Condition, conditionType, reason, problem string) {
	condition := metav1.Condition{
		Type:               conditionType,
		Status:             metav1.ConditionTrue,
		Reason:             reason,
		Message:            problem,
		ObservedGeneration: c.generation,
		LastTransitionTime: metav1.NewTime(c.now),
	}
	if problem != "" {
		condition.Status = metav1.ConditionFalse
	}
	apimeta.SetStatusCondition(conditions, condition)
}

// SetClassStatus sets the status of a GatewayClass. Mainstay's own routers serve the Gateways of every class.
func SetClassStatus(class *gatewayv1.GatewayClass, now time.Time) {
	c := conditionWriter{class.Generation, now}
	c.set(&class.Status.Conditions, string(gatewayv1.GatewayClassConditionStatusAccepted),
		string(gatewayv1.GatewayClassReasonAccepted), "")
	class.Status.SupportedFeatures = make([]gatewayv1.SupportedFeature, len(features))
	for i, name := range features {
		class.Status.SupportedFeatures[i].Name = name
	}
}

// SetRouteStatus sets the status of a route. parents is the result of Parents for the route.
func SetRouteStatus(objects Objects, route *traffic.Route, parents []Parent, now time.Time) {
	c := conditionWriter{route.GetGeneration(), now}
	reason, problem := unresolvedBackend(objects, route)
	before := route.Status.Parents
	route.Status.Parents = make([]gatewayv1.RouteParentStatus, len(parents))
	for i, parent := range parents {
		status := &route.Status.Parents[i]
		if i < len(before) {
			status.Conditions = slices.Clone(before[i].Conditions)
		}
		status.ParentRef = parent.Ref
		status.ControllerName = traffic.IngressRouter
		c.set(&status.Conditions, string(gatewayv1.RouteConditionAccepted), string(parent.Reason), parent.Message)
		c.set(&status.Conditions, string(gatewayv1.RouteConditionResolvedRefs), string(reason), problem)
	}
}

// unresolvedBackend returns the first problem with the Services that a route names. problem is "" if there is none.
func unresolvedBackend(objects Objects, route *traffic.Route) (reason gatewayv1.RouteConditionReason, problem string) {
	for _, ref := range References(route) {
		b := &ref.Backend
		subject := ref.Field + " refers to Service " + b.Namespace + "/" + b.Service + ", "
		if !Permitted(objects, route.Object, "Service", b.Namespace, b.Service) {
			return gatewayv1.RouteReasonRefNotPermitted, subject + "which no ReferenceGrant in that namespace allows"
		}
		svc := objects.Service(b.Namespace, b.Service)
		if svc == nil {
			return gatewayv1.RouteReasonBackendNotFound, subject + "which does not exist"
		}
		if !slices.ContainsFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == b.Port }) {
			return gatewayv1.RouteReasonBackendNotFound, subject + fmt.Sprintf("which has no port %d", b.Port)
		}
	}
	return gatewayv1.RouteReasonResolvedRefs, ""
}

// SetStatus sets the status of a Gateway. attached is the number of routes by listener name, and addresses are the
// addresses at which nodes serve the Gateway.
func SetStatus(
	objects Objects, gw *gatewayv1.Gateway, attached map[gatewayv1.SectionName]int32, addresses []string, now time.Time,
) {
	c := conditionWriter{gw.Generation, now}
	before := gw.Status.Listeners
	gw.Status.Listeners = make([]gatewayv1.ListenerStatus, len(gw.Spec.Listeners))
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		status := &gw.Status.Listeners[i]
		if i < len(before) && before[i].Name == l.Name {
			status.Conditions = slices.Clone(before[i].Conditions)
		}
		status.Name = l.Name
		status.SupportedKinds = kindsOf(l)
		status.AttachedRoutes = attached[l.Name]
		c.setListener(objects, gw, l, &status.Conditions)
	}
	whyNoAddress := "no node is running an HTTP router"
	if !IsServed(gw) {
		addresses, whyNoAddress = nil, NotServed
	}
	const maxAddresses = 16 // the API's limit
	gw.Status.Addresses = nil
	for _, address := range addresses[:min(len(addresses), maxAddresses)] {
		gw.Status.Addresses = append(gw.Status.Addresses, gatewayv1.GatewayStatusAddress{
			Type:  new(gatewayv1.IPAddressType),
			Value: address,
		})
	}
	conditions := &gw.Status.Conditions
	c.set(conditions, string(gatewayv1.GatewayConditionAccepted), string(gatewayv1.GatewayReasonAccepted), "")
	reason, problem := gatewayv1.GatewayReasonProgrammed, ""
	if len(addresses) == 0 {
		reason, problem = gatewayv1.GatewayReasonAddressNotAssigned, whyNoAddress
	}
	c.set(conditions, string(gatewayv1.GatewayConditionProgrammed), string(reason), problem)
}

func (c conditionWriter) setListener(
	objects Objects, gw *gatewayv1.Gateway, l *gatewayv1.Listener, conditions *[]metav1.Condition,
) {
	resolved, programmed := gatewayv1.ListenerReasonResolvedRefs, gatewayv1.ListenerReasonProgrammed
	var problems []string
	for _, secret := range CertificateRefs(gw, l) {
		reason, problem := CertificateProblem(objects, gw, secret)
		if problem == "" {
			continue
		}
		resolved = reason
		programmed = gatewayv1.ListenerReasonInvalid
		problems = append(problems, "Secret "+secret.Namespace+"/"+secret.Name+" "+problem)
	}
	text := strings.Join(problems, "; ")
	c.set(conditions, string(gatewayv1.ListenerConditionAccepted), string(gatewayv1.ListenerReasonAccepted), "")
	c.set(conditions, string(gatewayv1.ListenerConditionResolvedRefs), string(resolved), text)
	c.set(conditions, string(gatewayv1.ListenerConditionProgrammed), string(programmed), text)
}

// CertificateProblem returns why a Gateway cannot use a Secret as a certificate, or "" if the Secret is usable.
func CertificateProblem(
	objects Objects, gw *gatewayv1.Gateway, name ingress.Secret,
) (reason gatewayv1.ListenerConditionReason, problem string) {
	if !Permitted(objects, gw, "Secret", name.Namespace, name.Name) {
		return gatewayv1.ListenerReasonRefNotPermitted, "is not allowed by any ReferenceGrant in its namespace"
	}
	secret := objects.Secret(name.Namespace, name.Name)
	if secret == nil {
		return gatewayv1.ListenerReasonInvalidCertificateRef, "does not exist"
	}
	if _, err := ingress.ReadCertificate(secret.Data); err != nil {
		return gatewayv1.ListenerReasonInvalidCertificateRef, "has no valid certificate: " + err.Error()
	}
	return "", ""
}
