package kube

import (
	"fmt"
	"regexp"

	"k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// The Gateway API defines its validation as CEL rules in the schemas of its custom resources. The binary does not
// contain these schemas, and compiling their rules would slow down every command, so the rules are reimplemented here.

// gatewayValidator collects the validation errors of a Gateway API object.
type gatewayValidator struct{ errs field.ErrorList }

// newGatewayValidator starts the validation of an object by checking its metadata.
func newGatewayValidator(obj object.Object) *gatewayValidator {
	metadata := field.NewPath("metadata")
	namespaced := object.KindOf(obj).Namespaced
	errs := validation.ValidateObjectMetaAccessor(obj, namespaced, validation.NameIsDNSSubdomain, metadata)
	return &gatewayValidator{append(errs, strictMeta(obj)...)}
}

func (c *gatewayValidator) add(err *field.Error) { c.errs = append(c.errs, err) }

// checkPattern checks that a value is set and matches pattern. detail is the message for a mismatch.
func (c *gatewayValidator) checkPattern(at *field.Path, value string, pattern *regexp.Regexp, detail string) {
	switch {
	case value == "":
		c.add(field.Required(at, ""))
	case !pattern.MatchString(value):
		c.add(field.Invalid(at, value, detail))
	}
}

const (
	labelPattern  = `[a-z0-9]([-a-z0-9]*[a-z0-9])?`
	domainPattern = labelPattern + `(\.` + labelPattern + `)*`
)

var (
	nonEmpty          = regexp.MustCompile(`.`)
	sectionPattern    = regexp.MustCompile(`^` + domainPattern + `$`)
	hostnamePattern   = regexp.MustCompile(`^(\*\.)?` + domainPattern + `$`)
	ipv4Pattern       = regexp.MustCompile(`^[0-9.]+$`)
	controllerPattern = regexp.MustCompile(`^` + domainPattern + `/[A-Za-z0-9/\-._~%!$&'()*+,;=:]+$`)
)

const (
	nameDetail     = "must be lower-case letters, digits, '-' and '.'" + alphanumericEnds
	hostnameDetail = "must be a DNS name in lower case, such as shop.example.com or *.example.com"
)

func (c *gatewayValidator) checkHostname(at *field.Path, name string, wildcards bool) {
	c.checkPattern(at, name, hostnamePattern, hostnameDetail)
	switch {
	case ipv4Pattern.MatchString(name):
		c.add(field.Invalid(at, name, "must be a DNS name, not an IP address"))
	case !wildcards && name != "" && name[0] == '*':
		c.add(field.Invalid(at, name, "must not be a wildcard"))
	}
}

func (c *gatewayValidator) checkPort(at *field.Path, port int32) {
	const maxPort = 65535
	if port < 1 || port > maxPort {
		c.add(field.Invalid(at, port, fmt.Sprintf("must be between 1 and %d", maxPort)))
	}
}

func validateGatewayClassCreate(class *gatewayv1.GatewayClass) field.ErrorList {
	c := newGatewayValidator(class)
	at := field.NewPath("spec", "controllerName")
	c.checkPattern(at, string(class.Spec.ControllerName), controllerPattern, "must be a domain and a path, such as "+
		traffic.IngressRouter)
	if class.Name == traffic.DefaultIngressClass && class.Spec.ControllerName != traffic.IngressRouter {
		c.add(field.Invalid(at, string(class.Spec.ControllerName),
			"the class "+class.Name+" is built in, with controller "+traffic.IngressRouter+": use another name"))
	}
	return c.errs
}

func validateGatewayCreate(gw *gatewayv1.Gateway) field.ErrorList {
	c := newGatewayValidator(gw)
	spec := field.NewPath("spec")
	c.checkPattern(spec.Child("gatewayClassName"), string(gw.Spec.GatewayClassName), nonEmpty, "")
	listeners := spec.Child("listeners")
	if len(gw.Spec.Listeners) == 0 {
		c.add(field.Required(listeners, "a Gateway must have at least one listener"))
	}
	names := map[gatewayv1.SectionName]bool{}
	taken := map[string]bool{}
	protocols := map[int32]gatewayv1.ProtocolType{}
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		at := listeners.Index(i)
		c.checkListener(at, l)
		if names[l.Name] {
			c.add(field.Duplicate(at.Child("name"), string(l.Name)))
		}
		names[l.Name] = true
		portAndHost := fmt.Sprint(l.Port, " ")
		if l.Hostname != nil {
			portAndHost += string(*l.Hostname)
		}
		switch first := protocols[l.Port]; {
		case first != "" && first != l.Protocol:
			c.add(field.Invalid(at.Child("protocol"), string(l.Protocol),
				fmt.Sprintf("another listener already uses port %d with protocol %s", l.Port, first)))
		case taken[portAndHost]:
			c.add(field.Forbidden(at, "another listener has the same port and hostname"))
		}
		protocols[l.Port] = l.Protocol
		taken[portAndHost] = true
	}
	return c.errs
}

func (c *gatewayValidator) checkListener(at *field.Path, l *gatewayv1.Listener) {
	c.checkPattern(at.Child("name"), string(l.Name), sectionPattern, nameDetail)
	c.checkPort(at.Child("port"), l.Port)
	c.checkPattern(at.Child("protocol"), string(l.Protocol), nonEmpty, "")
	if l.Hostname != nil && *l.Hostname != "" {
		c.checkHostname(at.Child("hostname"), string(*l.Hostname), true)
	}
	tls := at.Child("tls")
	switch {
	case l.Protocol == gatewayv1.HTTPProtocolType && l.TLS != nil:
		c.add(field.Forbidden(tls, "may only be set when protocol is HTTPS"))
	case l.Protocol == gatewayv1.HTTPSProtocolType && (l.TLS == nil || len(l.TLS.CertificateRefs) == 0):
		c.add(field.Required(tls.Child("certificateRefs"), "an HTTPS listener must have a certificate"))
	}
	if l.TLS != nil {
		for i, ref := range l.TLS.CertificateRefs {
			name := tls.Child("certificateRefs").Index(i).Child("name")
			c.checkPattern(name, string(ref.Name), sectionPattern, nameDetail)
		}
	}
	if l.AllowedRoutes != nil && l.AllowedRoutes.Namespaces != nil {
		from := l.AllowedRoutes.Namespaces
		if from.From != nil && *from.From == gatewayv1.NamespacesFromSelector && from.Selector == nil {
			c.add(field.Required(at.Child("allowedRoutes", "namespaces", "selector"),
				"must be set when from is Selector"))
		}
	}
}

func validateGrantCreate(grant *gatewayv1.ReferenceGrant) field.ErrorList {
	c := newGatewayValidator(grant)
	from := field.NewPath("spec", "from")
	if len(grant.Spec.From) == 0 {
		c.add(field.Required(from, ""))
	}
	for i, f := range grant.Spec.From {
		if f.Kind != "PersistentVolumeClaim" { // it is in the core group
			c.checkPattern(from.Index(i).Child("group"), string(f.Group), nonEmpty, "")
		}
		c.checkPattern(from.Index(i).Child("kind"), string(f.Kind), nonEmpty, "")
		c.checkPattern(from.Index(i).Child("namespace"), string(f.Namespace), sectionPattern, nameDetail)
	}
	to := field.NewPath("spec", "to")
	if len(grant.Spec.To) == 0 {
		c.add(field.Required(to, ""))
	}
	for i, t := range grant.Spec.To {
		c.checkPattern(to.Index(i).Child("kind"), string(t.Kind), nonEmpty, "")
	}
	return c.errs
}
