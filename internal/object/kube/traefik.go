package kube

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

var (
	ingressRoutePrinter = newPrinter(ingressRouteCells,
		nameColumn, stringColumn("Hosts", "The hosts that its rules name."), ageColumn)
	middlewarePrinter = newPrinter(middlewareCells,
		nameColumn, stringColumn("Type", "What it does with requests."), ageColumn)
)

func ingressRouteCells(r *object.IngressRoute) []any {
	return []any{r.Name, strings.Join(rules.RouteHosts(r), ","), age(r.CreationTimestamp)}
}

func middlewareCells(m *object.Middleware) []any {
	var fields map[string]any
	text, _ := json.Marshal(m.Spec) // it holds only plain values
	_ = json.Unmarshal(text, &fields)
	return []any{m.Name, strings.Join(slices.Sorted(maps.Keys(fields)), ","), age(m.CreationTimestamp)}
}

func nameAndAgeCells[T object.Object](o T) []any {
	return []any{o.GetName(), age(o.GetCreationTimestamp())}
}

// reject adds an error that does not repeat the value. A rule or a header may contain a secret.
func (v *externalValidator) reject(at *field.Path, message string) {
	v.add(field.Invalid(at, field.OmitValueType{}, message))
}

func (v *externalValidator) rejectError(at *field.Path, err error) {
	if err != nil {
		v.reject(at, err.Error())
	}
}

func validateIngressRoute(r *object.IngressRoute) field.ErrorList {
	v, spec := newExternalValidator(r), field.NewPath("spec")
	for i, name := range r.Spec.EntryPoints {
		if !rules.IsEntryPoint(name) {
			v.reject(spec.Child("entryPoints").Index(i), rules.UnknownEntryPoint)
		}
	}
	if len(r.Spec.Routes) == 0 {
		v.add(field.Required(spec.Child("routes"), ""))
	}
	if v.fits(spec.Child("routes"), len(r.Spec.Routes)) {
		for i := range r.Spec.Routes {
			v.checkTraefikRoute(spec.Child("routes").Index(i), &r.Spec.Routes[i], r.Namespace)
		}
	}
	if tls := r.Spec.TLS; tls != nil && tls.SecretName != "" {
		v.checkName(spec.Child("tls", "secretName"), tls.SecretName, validation.IsDNS1123Subdomain)
	}
	if rules.RouteOptions(r) != "" {
		v.rejectError(spec.Child("tls", "options", "name"), traefik.CheckReference(r.Spec.TLS.Options.Name))
	}
	return v.errs
}

func (v *externalValidator) checkTraefikRoute(at *field.Path, route *object.TraefikRoute, namespace string) {
	condition, err := traefik.ParseRule(route.Match, route.Syntax)
	v.rejectError(at.Child("match"), err)
	if err == nil && len(traefik.Hosts(condition)) == 0 {
		v.reject(at.Child("match"), "can never match: join several hosts with ||")
	}
	if !v.fits(at.Child("middlewares"), len(route.Middlewares)) || !v.fits(at.Child("services"), len(route.Services)) {
		return
	}
	for i, ref := range route.Middlewares {
		v.rejectError(at.Child("middlewares").Index(i).Child("name"), traefik.CheckReference(ref.Name))
	}
	for i, s := range route.Services {
		switch at := at.Child("services").Index(i); {
		case s.Name == rules.NoopService:
		case strings.HasSuffix(s.Name, "@internal"):
			v.reject(at.Child("name"), "is a part of Traefik, which does not run here: remove the route")
		case s.Kind == "TraefikService" || strings.Contains(s.Name, "@"):
			v.reject(at.Child("name"), "must name a Service: list the Services here, each with its weight")
		case cmp.Or(s.Namespace, namespace) != namespace:
			v.reject(at.Child("namespace"), "must be the IngressRoute's own: move the route to that namespace")
		case s.Weight != nil && (*s.Weight < 0 || *s.Weight > maxWeight):
			v.reject(at.Child("weight"), validation.InclusiveRangeError(0, maxWeight))
		case s.Port.IntVal == 0 && s.Port.StrVal == "":
			v.add(field.Required(at.Child("port"), ""))
		default:
			v.require(at.Child("name"), s.Name)
		}
	}
}

func validateMiddleware(m *object.Middleware) field.ErrorList {
	v := newExternalValidator(m)
	_, problems := traefik.Translate(&m.Spec, m.Namespace)
	for _, p := range problems {
		v.reject(field.NewPath(strings.TrimSuffix("spec."+p.Field, ".")), p.Message)
	}
	return v.errs
}

func validateTLSOption(o *object.TLSOption) field.ErrorList { return newExternalValidator(o).errs }

func validateTLSStore(s *object.TLSStore) field.ErrorList {
	v := newExternalValidator(s)
	if s.Name != object.TraefikDefault {
		v.reject(field.NewPath("metadata", "name"), "must be default: as in Traefik, no other TLSStore is used")
	}
	for i, c := range s.Spec.Certificates {
		v.require(field.NewPath("spec", "certificates").Index(i).Child("secretName"), c.SecretName)
	}
	return v.errs
}
