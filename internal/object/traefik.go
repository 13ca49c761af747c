package object

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
)

// TraefikVersion is the API group and version of Traefik. Mainstay implements four of its kinds. The group's other
// kinds are custom resources.
var TraefikVersion = schema.GroupVersion{Group: "traefik.io", Version: "v1alpha1"}

// OldTraefikGroup is the API group of Traefik 2. Its objects are stored in TraefikVersion.
const OldTraefikGroup = "traefik.containo.us"

// middlewareLevel added Traefik's kinds and forward authentication.
const middlewareLevel = 6

var (
	ingressRouteKind = traefikKind("IngressRoute", "ingressroutes", newObject[IngressRoute])
	middlewareKind   = traefikKind("Middleware", "middlewares", newObject[Middleware])
	tlsOptionKind    = traefikKind("TLSOption", "tlsoptions", newObject[TLSOption])
	tlsStoreKind     = traefikKind("TLSStore", "tlsstores", newObject[TLSStore])
)

func traefikKind(kind, resource string, create func() Object) Kind {
	return Kind{
		GroupVersionKind: TraefikVersion.WithKind(kind),
		Resource:         resource,
		Namespaced:       true,
		Declarable:       true,
		New:              create,
		Since:            middlewareLevel,
	}
}

// IngressRoute routes HTTP requests by Traefik's rules.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type IngressRoute struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec IngressRouteSpec `json:"spec"`
}

// IngressRouteSpec holds the routes, and says on which ports they are served.
// +k8s:deepcopy-gen=true
type IngressRouteSpec struct {
	IngressClassName string         `json:"ingressClassName,omitempty"`
	EntryPoints      []string       `json:"entryPoints,omitempty"`
	Routes           []TraefikRoute `json:"routes"`
	TLS              *TraefikTLS    `json:"tls,omitempty"`
}

// TraefikRoute sends the requests that match through middlewares to Services.
// +k8s:deepcopy-gen=true
type TraefikRoute struct {
	Kind        string           `json:"kind,omitempty"`
	Match       string           `json:"match"`
	Syntax      string           `json:"syntax,omitempty"`
	Priority    int64            `json:"priority,omitempty"` // 0 means the length of Match
	Middlewares []config.Ref     `json:"middlewares,omitempty"`
	Services    []TraefikService `json:"services,omitempty"`
}

// TraefikService is a backend of a TraefikRoute.
// +k8s:deepcopy-gen=true
type TraefikService struct {
	Kind           string             `json:"kind,omitempty"`
	Name           string             `json:"name"`
	Namespace      string             `json:"namespace,omitempty"`
	Port           intstr.IntOrString `json:"port,omitzero"`
	Scheme         string             `json:"scheme,omitempty"`
	Weight         *int32             `json:"weight,omitempty"`
	PassHostHeader *bool              `json:"passHostHeader,omitempty"`
}

// TraefikTLS says where the certificate of an IngressRoute comes from.
// +k8s:deepcopy-gen=true
type TraefikTLS struct {
	SecretName   string      `json:"secretName,omitempty"`
	CertResolver string      `json:"certResolver,omitempty"`
	Options      *config.Ref `json:"options,omitempty"`
	Store        *config.Ref `json:"store,omitempty"`
}

// Class returns the class that an IngressRoute names, as IngressClass does for an Ingress.
func (r *IngressRoute) Class() (class, field string) {
	if class := r.Annotations[IngressClassAnnotation]; class != "" && r.Spec.IngressClassName == "" {
		return class, "metadata.annotations[" + IngressClassAnnotation + "]"
	}
	return r.Spec.IngressClassName, "spec.ingressClassName"
}

// Middleware checks or changes the requests of the routes that name it.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Middleware struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec config.Middleware `json:"spec"`
}

// TLSOption holds TLS settings. Only those that routers already meet are accepted.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type TLSOption struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec TLSOptionSpec `json:"spec"`
}

// TLSOptionSpec holds the settings of a TLSOption.
type TLSOptionSpec struct {
	MinVersion string `json:"minVersion,omitempty"`
}

// TraefikDefault is the name of the TLSStore and the TLSOption that apply to all hosts.
const TraefikDefault = "default"

// TLSStore holds the certificates for hosts that name none.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type TLSStore struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec TLSStoreSpec `json:"spec"`
}

// TLSStoreSpec names the Secrets of a TLSStore.
// +k8s:deepcopy-gen=true
type TLSStoreSpec struct {
	DefaultCertificate TLSStoreSecret   `json:"defaultCertificate,omitzero"`
	Certificates       []TLSStoreSecret `json:"certificates,omitempty"`
}

// TLSStoreSecret names a Secret in the namespace of the TLSStore.
type TLSStoreSecret struct {
	SecretName string `json:"secretName"`
}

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
