package traefikapi

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
)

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
