package gateway

import gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

// PublicAnnotation says whether a Gateway may be served on all addresses of the nodes. The loader sets it to "false"
// if a Gateway seems to be meant for other addresses.
const PublicAnnotation = "gateway.mainstay.dev/public"

// NotServed says what becomes of a Gateway that is not public.
const NotServed = "routers listen on all addresses of the nodes, so they serve it only with the annotation " +
	PublicAnnotation + `: "true"`

// IsServed reports whether routers serve a Gateway.
func IsServed(gw *gatewayv1.Gateway) bool {
	value, isSet := gw.Annotations[PublicAnnotation]
	return !isSet || value == "true"
}
