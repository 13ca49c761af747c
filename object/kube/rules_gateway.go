package kube

import (
	"fmt"
	"regexp"

	"k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// The Gateway API defines its validation as CEL rules in the schemas of its custom resources. The program does not
// contain these schemas, and compiling their rules would slow down every command, so the rules are reimplemented here.

// check collects the validation errors of a Gateway API object.
type check struct{ errs field.ErrorList }

// newCheck starts the validation of an object by checking its metadata.
func newCheck(obj object.Object) *check {
	metadata := field.NewPath("metadata")
	namespaced := object.KindOf(obj).Namespaced
	c := &check{validation.ValidateObjectMetaAccessor(obj, namespaced, validation.NameIsDNSSubdomain, metadata)}
	c.errs = append(c.errs, strictMeta(obj)...)
	return c
}

func (c *check) add(err *field.Error) { c.errs = append(c.errs, err) }

// text checks that a value is set and matches form. detail is the message for a mismatch.
func (c *check) text(at *field.Path, value string, form *regexp.Regexp, detail string) {
	switch {
	case value == "":
		c.add(field.Required(at, ""))
	case !form.MatchString(value):
		c.add(field.Invalid(at, value, detail))
	}
}

const labelForm = `[a-z0-9]([-a-z0-9]*[a-z0-9])?`

var (
	anything       = regexp.MustCompile(`.`)
	sectionForm    = regexp.MustCompile(`^` + labelForm + `(\.` + labelForm + `)*$`)
	hostnameForm   = regexp.MustCompile(`^(\*\.)?` + labelForm + `(\.` + labelForm + `)*$`)
	addressForm    = regexp.MustCompile(`^[0-9.]+$`)
	controllerForm = regexp.MustCompile(`^` + labelForm + `(\.` + labelForm + `)*/[A-Za-z0-9/\-._~%!$&'()*+,;=:]+$`)
)

const (
	nameDetail     = "must be lower-case letters, digits, '-' and '.'" + bothEnds
	hostnameDetail = "must be a DNS name in lower case, such as shop.example.com or *.example.com"
)

func (c *check) hostname(at *field.Path, name string, wildcards bool) {
	c.text(at, name, hostnameForm, hostnameDetail)
	switch {
	case addressForm.MatchString(name):
		c.add(field.Invalid(at, name, "must be a DNS name, not an IP address"))
	case !wildcards && name != "" && name[0] == '*':
		c.add(field.Invalid(at, name, "must be one name, without a wildcard"))
	}
}

func (c *check) port(at *field.Path, port int32) {
	const highest = 65535
	if port < 1 || port > highest {
		c.add(field.Invalid(at, port, fmt.Sprintf("must be between 1 and %d", highest)))
	}
}

func createGatewayClass(class *gatewayv1.GatewayClass) field.ErrorList {
	c := newCheck(class)
	at := field.NewPath("spec", "controllerName")
	c.text(at, string(class.Spec.ControllerName), controllerForm, "must be a domain and a path, such as "+
		object.IngressRouter)
	if class.Name == object.DefaultIngressClass && class.Spec.ControllerName != object.IngressRouter {
		c.add(field.Invalid(at, string(class.Spec.ControllerName),
			"the class "+class.Name+" is built in and means "+object.IngressRouter+": give yours another name"))
	}
	return c.errs
}

func createGateway(gw *gatewayv1.Gateway) field.ErrorList {
	c := newCheck(gw)
	spec := field.NewPath("spec")
	c.text(spec.Child("gatewayClassName"), string(gw.Spec.GatewayClassName), anything, "")
	all := spec.Child("listeners")
	if len(gw.Spec.Listeners) == 0 {
		c.add(field.Required(all, "a Gateway needs at least one"))
	}
	names := map[gatewayv1.SectionName]bool{}
	taken := map[string]bool{}
	protocols := map[int32]gatewayv1.ProtocolType{}
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		at := all.Index(i)
		c.listener(at, l)
		if names[l.Name] {
			c.add(field.Duplicate(at.Child("name"), string(l.Name)))
		}
		names[l.Name] = true
		where := fmt.Sprint(l.Port, " ")
		if l.Hostname != nil {
			where += string(*l.Hostname)
		}
		switch first := protocols[l.Port]; {
		case first != "" && first != l.Protocol:
			c.add(field.Invalid(at.Child("protocol"), string(l.Protocol),
				fmt.Sprintf("port %d has the protocol %s already, by another listener", l.Port, first)))
		case taken[where]:
			c.add(field.Forbidden(at, "another listener has the same port and hostname"))
		}
		protocols[l.Port] = l.Protocol
		taken[where] = true
	}
	return c.errs
}

func (c *check) listener(at *field.Path, l *gatewayv1.Listener) {
	c.text(at.Child("name"), string(l.Name), sectionForm, nameDetail)
	c.port(at.Child("port"), l.Port)
	c.text(at.Child("protocol"), string(l.Protocol), anything, "")
	if l.Hostname != nil && *l.Hostname != "" {
		c.hostname(at.Child("hostname"), string(*l.Hostname), true)
	}
	tls := at.Child("tls")
	switch {
	case l.Protocol == gatewayv1.HTTPProtocolType && l.TLS != nil:
		c.add(field.Forbidden(tls, "needs protocol: HTTPS"))
	case l.Protocol == gatewayv1.HTTPSProtocolType && (l.TLS == nil || len(l.TLS.CertificateRefs) == 0):
		c.add(field.Required(tls.Child("certificateRefs"), "protocol HTTPS needs a certificate"))
	}
	if l.TLS != nil {
		for i, ref := range l.TLS.CertificateRefs {
			c.text(tls.Child("certificateRefs").Index(i).Child("name"), string(ref.Name), sectionForm, nameDetail)
		}
	}
	if l.AllowedRoutes != nil && l.AllowedRoutes.Namespaces != nil {
		from := l.AllowedRoutes.Namespaces
		if from.From != nil && *from.From == gatewayv1.NamespacesFromSelector && from.Selector == nil {
			c.add(field.Required(at.Child("allowedRoutes", "namespaces", "selector"), "from: Selector needs it"))
		}
	}
}

func createGrant(grant *gatewayv1.ReferenceGrant) field.ErrorList {
	c := newCheck(grant)
	from := field.NewPath("spec", "from")
	if len(grant.Spec.From) == 0 {
		c.add(field.Required(from, ""))
	}
	for i, f := range grant.Spec.From {
		c.text(from.Index(i).Child("group"), string(f.Group), anything, "")
		c.text(from.Index(i).Child("kind"), string(f.Kind), anything, "")
		c.text(from.Index(i).Child("namespace"), string(f.Namespace), sectionForm, nameDetail)
	}
	to := field.NewPath("spec", "to")
	if len(grant.Spec.To) == 0 {
		c.add(field.Required(to, ""))
	}
	for i, t := range grant.Spec.To {
		c.text(to.Index(i).Child("kind"), string(t.Kind), anything, "")
	}
	return c.errs
}
