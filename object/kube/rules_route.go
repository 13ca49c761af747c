package kube

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

var (
	pathForm     = regexp.MustCompile(`^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|%[0-9a-fA-F]{2})+$`)
	headerForm   = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+\\-.^_`|~]+$")
	durationForm = regexp.MustCompile(`^([0-9]{1,5}(h|m|s|ms)){1,4}$`)
	serviceForm  = regexp.MustCompile(`^(?i)\.?[a-z_][a-z_0-9]*(\.[a-z_][a-z_0-9]*)*$`)
	methodForm   = regexp.MustCompile(`^[A-Za-z_][A-Za-z_0-9]*$`)
	originForm   = regexp.MustCompile(`^\*$|^https?://((\*\.)?([a-zA-Z0-9-]+\.)*[a-zA-Z0-9-]+|\*)(:[0-9]{1,5})?$`)
)

// maxWeight is the highest backend weight that the API allows.
const maxWeight = 1_000_000

func createGRPCRoute(route *gatewayv1.GRPCRoute) field.ErrorList {
	c := check{createRoute(route)}
	for i := range route.Spec.Rules {
		for j, match := range route.Spec.Rules[i].Matches {
			at := field.NewPath("spec", "rules").Index(i).Child("matches").Index(j).Child("method")
			m := match.Method
			switch {
			case m == nil:
			case m.Service == nil && m.Method == nil:
				c.add(field.Required(at, "name a service, a method, or both"))
			case ptr.Deref(m.Type, "") == gatewayv1.GRPCMethodMatchRegularExpression:
				c.expression(at.Child("service"), ptr.Deref(m.Service, ""))
				c.expression(at.Child("method"), ptr.Deref(m.Method, ""))
			default:
				const detail = "must be a name such as shop.v1.Cart"
				c.text(at.Child("service"), ptr.Deref(m.Service, "any"), serviceForm, detail)
				c.text(at.Child("method"), ptr.Deref(m.Method, "any"), methodForm, "must be a name like AddItem")
			}
		}
	}
	return c.errs
}

// createRoute checks an HTTPRoute, or what a GRPCRoute has in common with one.
func createRoute[T object.Object](obj T) field.ErrorList {
	c := newCheck(obj)
	route, _ := object.RouteOf(obj)
	spec := field.NewPath("spec")
	seen := map[string]bool{}
	for i, ref := range route.Parents {
		at := spec.Child("parentRefs").Index(i)
		c.text(at.Child("name"), string(ref.Name), sectionForm, nameDetail)
		key := fmt.Sprint(ptr.Deref(ref.Namespace, ""), "/", ref.Name, "/", ptr.Deref(ref.SectionName, ""), "/",
			ptr.Deref(ref.Port, 0))
		if seen[key] {
			c.add(field.Forbidden(at, "names the same listeners as another one: remove it"))
		}
		seen[key] = true
	}
	for i, name := range route.Hostnames {
		c.hostname(spec.Child("hostnames").Index(i), string(name), true)
	}
	for i := range route.Rules {
		c.rule(spec.Child("rules").Index(i), &route.Rules[i], route.GRPC)
	}
	return c.errs
}

func (c *check) rule(at *field.Path, rule *gatewayv1.HTTPRouteRule, isGRPC bool) {
	for i := range rule.Matches {
		m := &rule.Matches[i]
		match := at.Child("matches").Index(i)
		if m.Path != nil && !isGRPC {
			c.path(match.Child("path", "value"), ptr.Deref(m.Path.Type, ""), ptr.Deref(m.Path.Value, "/"))
		}
		names := map[string]bool{}
		for j, h := range m.Headers {
			isRegex := ptr.Deref(h.Type, "") == gatewayv1.HeaderMatchRegularExpression
			c.value(match.Child("headers").Index(j), names, strings.ToLower(string(h.Name)), h.Value, isRegex)
		}
		clear(names)
		for j, q := range m.QueryParams {
			isRegex := ptr.Deref(q.Type, "") == gatewayv1.QueryParamMatchRegularExpression
			c.value(match.Child("queryParams").Index(j), names, string(q.Name), q.Value, isRegex)
		}
	}
	c.filters(at, rule, rule.Filters)
	for i := range rule.BackendRefs {
		b := &rule.BackendRefs[i]
		ref := at.Child("backendRefs").Index(i)
		c.backend(ref, &b.BackendObjectReference)
		c.filters(ref, rule, b.Filters)
		if weight := ptr.Deref(b.Weight, 1); weight < 0 || weight > maxWeight {
			c.add(field.Invalid(ref.Child("weight"), weight, fmt.Sprintf("must be between 0 and %d", maxWeight)))
		}
	}
	if t := rule.Timeouts; t != nil {
		whole := c.duration(at.Child("timeouts", "request"), t.Request)
		part := c.duration(at.Child("timeouts", "backendRequest"), t.BackendRequest)
		if whole > 0 && part > whole {
			c.add(field.Invalid(at.Child("timeouts", "backendRequest"), string(*t.BackendRequest),
				"must not be longer than timeouts.request, which includes it"))
		}
	}
}

// path checks the path of a match. Routers compare paths after they have removed "." and "..".
func (c *check) path(at *field.Path, kind gatewayv1.PathMatchType, value string) {
	switch {
	case kind == gatewayv1.PathMatchRegularExpression:
		c.expression(at, value)
	case !strings.HasPrefix(value, "/"):
		c.add(field.Invalid(at, value, "must begin with /"))
	case !pathForm.MatchString(value):
		c.add(field.Invalid(at, value, "must be a path as in a URL: without a query, other characters escaped"))
	case strings.Contains(value+"/", "/./") || strings.Contains(value+"/", "/../") || strings.Contains(value, "//") ||
		strings.Contains(strings.ToLower(value), "%2f"):
		c.add(field.Invalid(at, value, "no request matches it: write it without //, /./, /../ and %2F"))
	}
}

func (c *check) expression(at *field.Path, value string) {
	if _, err := regexp.Compile(value); err != nil {
		c.add(field.Invalid(at, value, "is not a regular expression: "+err.Error()))
	}
}

// value checks a header or query parameter match. names holds the names already seen in the same match.
func (c *check) value(at *field.Path, names map[string]bool, name, value string, isRegex bool) {
	c.text(at.Child("name"), name, headerForm, "must be letters, digits and '-'")
	if names[name] {
		c.add(field.Duplicate(at.Child("name"), name))
	}
	names[name] = true
	if isRegex {
		c.expression(at.Child("value"), value)
	}
	c.text(at.Child("value"), value, anything, "")
}

func (c *check) backend(at *field.Path, ref *gatewayv1.BackendObjectReference) {
	c.text(at.Child("name"), string(ref.Name), sectionForm, nameDetail)
	if ref.Port == nil {
		c.add(field.Required(at.Child("port"), "a port of the Service"))
		return
	}
	c.port(at.Child("port"), *ref.Port)
}

func (c *check) duration(at *field.Path, text *gatewayv1.Duration) time.Duration {
	if text == nil {
		return 0
	}
	c.text(at, string(*text), durationForm, "must be a duration such as 500ms, 10s or 1h30m")
	d, _ := time.ParseDuration(string(*text)) // 0 if invalid; c.text has reported that
	return d
}
