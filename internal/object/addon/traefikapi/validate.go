package traefikapi

import (
	"cmp"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// maxWeight is the limit of the Gateway API, whose routes the routers serve in the same way.
const maxWeight = 1_000_000

type validator struct{ *addon.Validator }

// reject adds an error that does not repeat the value. A rule or a header may contain a secret.
func (v validator) reject(at *field.Path, message string) {
	v.Add(field.Invalid(at, field.OmitValueType{}, message))
}

func (v validator) rejectError(at *field.Path, err error) {
	if err != nil {
		v.reject(at, err.Error())
	}
}

func validateIngressRoute(base *addon.Validator, obj addon.Object) {
	r := obj.(*IngressRoute)
	v, spec := validator{base}, field.NewPath("spec")
	for i, name := range r.Spec.EntryPoints {
		if !IsEntryPoint(name) {
			v.reject(spec.Child("entryPoints").Index(i), UnknownEntryPoint)
		}
	}
	if len(r.Spec.Routes) == 0 {
		v.Add(field.Required(spec.Child("routes"), ""))
	}
	if v.Fits(spec.Child("routes"), len(r.Spec.Routes)) {
		for i := range r.Spec.Routes {
			v.checkTraefikRoute(spec.Child("routes").Index(i), &r.Spec.Routes[i], r.Namespace)
		}
	}
	if tls := r.Spec.TLS; tls != nil && tls.SecretName != "" {
		v.CheckName(spec.Child("tls", "secretName"), tls.SecretName, validation.IsDNS1123Subdomain)
	}
	if RouteOptions(r) != "" {
		v.rejectError(spec.Child("tls", "options", "name"), traefik.CheckReference(r.Spec.TLS.Options.Name))
	}
}

func (v validator) checkTraefikRoute(at *field.Path, route *TraefikRoute, namespace string) {
	condition, err := traefik.ParseRule(route.Match, route.Syntax)
	v.rejectError(at.Child("match"), err)
	if err == nil && len(traefik.Hosts(condition)) == 0 {
		v.reject(at.Child("match"), "can never match: join several hosts with ||")
	}
	if !v.Fits(at.Child("middlewares"), len(route.Middlewares)) || !v.Fits(at.Child("services"), len(route.Services)) {
		return
	}
	for i, ref := range route.Middlewares {
		v.rejectError(at.Child("middlewares").Index(i).Child("name"), traefik.CheckReference(ref.Name))
	}
	for i, s := range route.Services {
		switch at := at.Child("services").Index(i); {
		case s.Name == NoopService:
		case strings.HasSuffix(s.Name, "@internal"):
			v.reject(at.Child("name"), "is a part of Traefik, which does not run here: remove the route")
		case s.Kind == "TraefikService" || strings.Contains(s.Name, "@"):
			v.reject(at.Child("name"), "must name a Service: list the Services here, each with its weight")
		case cmp.Or(s.Namespace, namespace) != namespace:
			v.reject(at.Child("namespace"), "must be the IngressRoute's own: move the route to that namespace")
		case s.Weight != nil && (*s.Weight < 0 || *s.Weight > maxWeight):
			v.reject(at.Child("weight"), validation.InclusiveRangeError(0, maxWeight))
		case s.Port.IntVal == 0 && s.Port.StrVal == "":
			v.Add(field.Required(at.Child("port"), ""))
		default:
			v.Require(at.Child("name"), s.Name)
		}
	}
}

func validateMiddleware(base *addon.Validator, obj addon.Object) {
	m := obj.(*Middleware)
	v := validator{base}
	_, problems := traefik.Translate(&m.Spec, m.Namespace)
	for _, p := range problems {
		v.reject(field.NewPath(strings.TrimSuffix("spec."+p.Field, ".")), p.Message)
	}
}

func validateTLSStore(base *addon.Validator, obj addon.Object) {
	s := obj.(*TLSStore)
	v := validator{base}
	if s.Name != TraefikDefault {
		v.reject(field.NewPath("metadata", "name"), "must be default: as in Traefik, no other TLSStore is used")
	}
	for i, c := range s.Spec.Certificates {
		v.Require(field.NewPath("spec", "certificates").Index(i).Child("secretName"), c.SecretName)
	}
}
