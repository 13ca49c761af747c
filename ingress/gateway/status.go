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

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/object"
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

// conditions sets the conditions of one object. A condition whose status is unchanged keeps its transition time.
type conditions struct {
	generation int64
	now        time.Time
}

// set adds or updates a condition. why is its reason. If problem is not "", the condition is False with that message.
func (c conditions) set(all *[]metav1.Condition, kind, why, problem string) {
	condition := metav1.Condition{
		Type:               kind,
		Status:             metav1.ConditionTrue,
		Reason:             why,
		Message:            problem,
		ObservedGeneration: c.generation,
		LastTransitionTime: metav1.NewTime(c.now),
	}
	if problem != "" {
		condition.Status = metav1.ConditionFalse
	}
	apimeta.SetStatusCondition(all, condition)
}

// SetClassStatus sets the status of a GatewayClass. Mainstay's own routers serve the Gateways of every class.
func SetClassStatus(class *gatewayv1.GatewayClass, now time.Time) {
	c := conditions{class.Generation, now}
	c.set(&class.Status.Conditions, string(gatewayv1.GatewayClassConditionStatusAccepted),
		string(gatewayv1.GatewayClassReasonAccepted), "")
	class.Status.SupportedFeatures = make([]gatewayv1.SupportedFeature, len(features))
	for i, name := range features {
		class.Status.SupportedFeatures[i].Name = name
	}
}

// SetRouteStatus sets the status of a route. parents is what Parents returns for it.
func SetRouteStatus(objects Objects, route *object.Route, parents []Parent, now time.Time) {
	c := conditions{route.GetGeneration(), now}
	reason, problem := unresolved(objects, route)
	before := route.Status.Parents
	route.Status.Parents = make([]gatewayv1.RouteParentStatus, len(parents))
	for i, parent := range parents {
		status := &route.Status.Parents[i]
		if i < len(before) {
			status.Conditions = slices.Clone(before[i].Conditions)
		}
		status.ParentRef = parent.Ref
		status.ControllerName = object.IngressRouter
		c.set(&status.Conditions, string(gatewayv1.RouteConditionAccepted), string(parent.Reason), parent.Message)
		c.set(&status.Conditions, string(gatewayv1.RouteConditionResolvedRefs), string(reason), problem)
	}
}

// unresolved returns the first problem with the Services that a route names. problem is "" if there is none.
func unresolved(objects Objects, route *object.Route) (reason gatewayv1.RouteConditionReason, problem string) {
	for _, ref := range References(route) {
		b := &ref.Backend
		called := ref.Field + " names Service " + b.Namespace + "/" + b.Service + ", "
		if !Permitted(objects, route.Object, "Service", b.Namespace, b.Service) {
			return gatewayv1.RouteReasonRefNotPermitted, called + "which no ReferenceGrant of that namespace allows"
		}
		svc := objects.Service(b.Namespace, b.Service)
		if svc == nil {
			return gatewayv1.RouteReasonBackendNotFound, called + "which does not exist"
		}
		if !slices.ContainsFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == b.Port }) {
			return gatewayv1.RouteReasonBackendNotFound, called + fmt.Sprintf("which has no port %d", b.Port)
		}
	}
	return gatewayv1.RouteReasonResolvedRefs, ""
}

// SetStatus sets the status of a Gateway. attached counts the routes of each listener by name, and addresses are where
// the nodes serve it.
func SetStatus(
	objects Objects, gw *gatewayv1.Gateway, attached map[gatewayv1.SectionName]int32, addresses []string, now time.Time,
) {
	c := conditions{gw.Generation, now}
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
	const most = 16 // the API's limit
	gw.Status.Addresses = nil
	for _, address := range addresses[:min(len(addresses), most)] {
		gw.Status.Addresses = append(gw.Status.Addresses, gatewayv1.GatewayStatusAddress{
			Type:  new(gatewayv1.IPAddressType),
			Value: address,
		})
	}
	all := &gw.Status.Conditions
	c.set(all, string(gatewayv1.GatewayConditionAccepted), string(gatewayv1.GatewayReasonAccepted), "")
	reason, problem := gatewayv1.GatewayReasonProgrammed, ""
	if len(addresses) == 0 {
		reason, problem = gatewayv1.GatewayReasonAddressNotAssigned, "no node runs a router"
	}
	c.set(all, string(gatewayv1.GatewayConditionProgrammed), string(reason), problem)
}

func (c conditions) setListener(
	objects Objects, gw *gatewayv1.Gateway, l *gatewayv1.Listener, all *[]metav1.Condition,
) {
	resolved, programmed := gatewayv1.ListenerReasonResolvedRefs, gatewayv1.ListenerReasonProgrammed
	var problems []string
	for _, secret := range CertificateRefs(gw, l) {
		reason, why := CertificateProblem(objects, gw, secret)
		if why == "" {
			continue
		}
		resolved = reason
		programmed = gatewayv1.ListenerReasonInvalid
		problems = append(problems, "Secret "+secret.Namespace+"/"+secret.Name+" "+why)
	}
	text := strings.Join(problems, "; ")
	c.set(all, string(gatewayv1.ListenerConditionAccepted), string(gatewayv1.ListenerReasonAccepted), "")
	c.set(all, string(gatewayv1.ListenerConditionResolvedRefs), string(resolved), text)
	c.set(all, string(gatewayv1.ListenerConditionProgrammed), string(programmed), text)
}

// CertificateProblem returns why a Gateway cannot use a Secret as a certificate, "" if it can.
func CertificateProblem(
	objects Objects, gw *gatewayv1.Gateway, name ingress.Secret,
) (reason gatewayv1.ListenerConditionReason, why string) {
	if !Permitted(objects, gw, "Secret", name.Namespace, name.Name) {
		return gatewayv1.ListenerReasonRefNotPermitted, "is not allowed by a ReferenceGrant of its namespace"
	}
	secret := objects.Secret(name.Namespace, name.Name)
	if secret == nil {
		return gatewayv1.ListenerReasonInvalidCertificateRef, "does not exist"
	}
	if _, err := ingress.ReadCertificate(secret.Data); err != nil {
		return gatewayv1.ListenerReasonInvalidCertificateRef, "has no certificate that can be used: " + err.Error()
	}
	return "", ""
}
