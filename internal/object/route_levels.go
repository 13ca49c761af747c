package object

import (
	"cmp"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// middlewareLevel added middlewares and forward authentication.
const middlewareLevel = 6

// The annotations with which an Ingress names middlewares, and an authentication service.
const (
	MiddlewaresAnnotation = "traefik.ingress.kubernetes.io/router.middlewares"
	AuthURLAnnotation     = "nginx.ingress.kubernetes.io/auth-url"
)

// ingressRequiredLevel keeps guards out of the store while there are older servers, which would ignore them.
func ingressRequiredLevel(obj Object) int {
	if a := obj.GetAnnotations(); cmp.Or(a[MiddlewaresAnnotation], a[AuthURLAnnotation]) != "" {
		return middlewareLevel
	}
	return 0
}

// httpRouteRequiredLevel is like ingressRequiredLevel, for ExtensionRef filters.
func httpRouteRequiredLevel(obj Object) int {
	for _, rule := range obj.(*gatewayv1.HTTPRoute).Spec.Rules {
		if slices.ContainsFunc(rule.Filters, func(f gatewayv1.HTTPRouteFilter) bool { return f.ExtensionRef != nil }) {
			return middlewareLevel
		}
	}
	return 0
}
