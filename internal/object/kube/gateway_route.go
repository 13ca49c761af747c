package kube

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

var (
	pathPattern        = regexp.MustCompile(`^(?:[-A-Za-z0-9/._~!$&'()*+,;=:@]|%[0-9a-fA-F]{2})+$`)
	headerPattern      = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+\\-.^_`|~]+$")
	durationPattern    = regexp.MustCompile(`^([0-9]{1,5}(h|m|s|ms)){1,4}$`)
	grpcServicePattern = regexp.MustCompile(`^(?i)\.?[a-z_][a-z_0-9]*(\.[a-z_][a-z_0-9]*)*$`)
	grpcMethodPattern  = regexp.MustCompile(`^[A-Za-z_][A-Za-z_0-9]*$`)
	originPattern      = regexp.MustCompile(`^\*$|^https?://((\*\.)?([a-zA-Z0-9-]+\.)*[a-zA-Z0-9-]+|\*)(:[0-9]{1,5})?$`)
)

// maxWeight is the highest backend weight that the API allows.
const maxWeight = 1_000_000

func validateGRPCRouteCreate(route *gatewayv1.GRPCRoute) field.ErrorList {
	c := gatewayValidator{validateRouteCreate(route)}
	for i := range route.Spec.Rules {
		for j, match := range route.Spec.Rules[i].Matches {
			at := field.NewPath("spec", "rules").Index(i).Child("matches").Index(j).Child("method")
			m := match.Method
			switch {
			case m == nil:
			case m.Service == nil && m.Method == nil:
				c.add(field.Required(at, "specify a service, a method, or both"))
			case ptr.Deref(m.Type, "") == gatewayv1.GRPCMethodMatchRegularExpression:
				c.checkRegexp(at.Child("service"), ptr.Deref(m.Service, ""))
				c.checkRegexp(at.Child("method"), ptr.Deref(m.Method, ""))
			default:
				const detail = "must be a name such as shop.v1.Cart"
				c.checkPattern(at.Child("service"), ptr.Deref(m.Service, "any"), grpcServicePattern, detail)
				c.checkPattern(at.Child("method"), ptr.Deref(m.Method, "any"), grpcMethodPattern,
					"must be a name such as AddItem")
			}
		}
	}
	return c.errs
}

// validateRouteCreate checks an HTTPRoute, or the fields that a GRPCRoute shares with an HTTPRoute.
func validateRouteCreate[T object.Object](obj T) field.ErrorList {
	c := newGatewayValidator(obj)
	route, _ := traffic.RouteOf(obj)
	spec := field.NewPath("spec")
	seen := map[string]bool{}
	for i, ref := range route.Parents {
		at := spec.Child("parentRefs").Index(i)
		c.checkPattern(at.Child("name"), string(ref.Name), sectionPattern, nameDetail)
		key := fmt.Sprint(ptr.Deref(ref.Namespace, ""), "/", ref.Name, "/", ptr.Deref(ref.SectionName, ""), "/",
			ptr.Deref(ref.Port, 0))
		if seen[key] {
			c.add(field.Forbidden(at, "duplicates another parentRef: remove it"))
		}
		seen[key] = true
	}
	for i, name := range route.Hostnames {
		c.checkHostname(spec.Child("hostnames").Index(i), string(name), true)
	}
	for i := range route.Rules {
		c.checkRule(spec.Child("rules").Index(i), &route.Rules[i], route.GRPC)
	}
	return c.errs
}

func (c *gatewayValidator) checkRule(at *field.Path, rule *gatewayv1.HTTPRouteRule, isGRPC bool) {
	for i := range rule.Matches {
		m := &rule.Matches[i]
		match := at.Child("matches").Index(i)
		if m.Path != nil && !isGRPC {
			c.checkPath(match.Child("path", "value"), ptr.Deref(m.Path.Type, ""), ptr.Deref(m.Path.Value, "/"))
		}
		names := map[string]bool{}
		for j, h := range m.Headers {
			isRegex := ptr.Deref(h.Type, "") == gatewayv1.HeaderMatchRegularExpression
			c.checkValueMatch(match.Child("headers").Index(j), names, strings.ToLower(string(h.Name)), h.Value, isRegex)
		}
		clear(names)
		for j, q := range m.QueryParams {
			isRegex := ptr.Deref(q.Type, "") == gatewayv1.QueryParamMatchRegularExpression
			c.checkValueMatch(match.Child("queryParams").Index(j), names, string(q.Name), q.Value, isRegex)
		}
	}
	c.checkFilters(at, rule, rule.Filters)
	for i := range rule.BackendRefs {
		b := &rule.BackendRefs[i]
		ref := at.Child("backendRefs").Index(i)
		c.checkBackend(ref, &b.BackendObjectReference)
		c.checkFilters(ref, rule, b.Filters)
		if weight := ptr.Deref(b.Weight, 1); weight < 0 || weight > maxWeight {
			c.add(field.Invalid(ref.Child("weight"), weight, fmt.Sprintf("must be between 0 and %d", maxWeight)))
		}
	}
	if t := rule.Timeouts; t != nil {
		requestTimeout := c.checkDuration(at.Child("timeouts", "request"), t.Request)
		backendTimeout := c.checkDuration(at.Child("timeouts", "backendRequest"), t.BackendRequest)
		if requestTimeout > 0 && backendTimeout > requestTimeout {
			c.add(field.Invalid(at.Child("timeouts", "backendRequest"), string(*t.BackendRequest),
				"must not be longer than timeouts.request, which includes it"))
		}
	}
}

// checkPath checks the path of a match. Routers compare paths after they have removed "." and "..".
func (c *gatewayValidator) checkPath(at *field.Path, kind gatewayv1.PathMatchType, value string) {
	switch {
	case kind == gatewayv1.PathMatchRegularExpression:
		c.checkRegexp(at, value)
	case !strings.HasPrefix(value, "/"):
		c.add(field.Invalid(at, value, "must begin with /"))
	case !pathPattern.MatchString(value):
		c.add(field.Invalid(at, value, "must be a URL path without a query, with special characters escaped"))
	case strings.Contains(value+"/", "/./") || strings.Contains(value+"/", "/../") || strings.Contains(value, "//") ||
		strings.Contains(strings.ToLower(value), "%2f"):
		c.add(field.Invalid(at, value, "can never match: must not contain //, /./, /../ or %2F"))
	}
}

func (c *gatewayValidator) checkRegexp(at *field.Path, value string) {
	if _, err := regexp.Compile(value); err != nil {
		c.add(field.Invalid(at, value, "is not a valid regular expression: "+err.Error()))
	}
}

// checkValueMatch checks a header or query parameter match. names holds the names already seen in the same match.
func (c *gatewayValidator) checkValueMatch(at *field.Path, names map[string]bool, name, value string, isRegex bool) {
	c.checkPattern(at.Child("name"), name, headerPattern, "must consist of letters, digits and '-'")
	if names[name] {
		c.add(field.Duplicate(at.Child("name"), name))
	}
	names[name] = true
	if isRegex {
		c.checkRegexp(at.Child("value"), value)
	}
	c.checkPattern(at.Child("value"), value, nonEmpty, "")
}

func (c *gatewayValidator) checkBackend(at *field.Path, ref *gatewayv1.BackendObjectReference) {
	c.checkPattern(at.Child("name"), string(ref.Name), sectionPattern, nameDetail)
	if ref.Port == nil {
		c.add(field.Required(at.Child("port"), "specify a port of the Service"))
		return
	}
	c.checkPort(at.Child("port"), *ref.Port)
}

func (c *gatewayValidator) checkDuration(at *field.Path, text *gatewayv1.Duration) time.Duration {
	if text == nil {
		return 0
	}
	c.checkPattern(at, string(*text), durationPattern, "must be a duration such as 500ms, 10s or 1h30m")
	d, _ := time.ParseDuration(string(*text)) // 0 if invalid; checkPattern has reported that
	return d
}
