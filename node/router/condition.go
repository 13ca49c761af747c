package router

import (
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// condition reports whether a request with this decoded path meets an ingress.Condition.
type condition func(x *exchange, path string) bool

func compileCondition(c *ingress.Condition) (condition, error) {
	var operands []condition
	for i := range c.Of {
		operand, err := compileCondition(&c.Of[i])
		if err != nil {
			return nil, err
		}
		operands = append(operands, operand)
	}
	some := func(x *exchange, path string, want bool) bool {
		return slices.ContainsFunc(operands, func(met condition) bool { return met(x, path) == want })
	}
	switch c.Type {
	case ingress.All:
		return func(x *exchange, path string) bool { return !some(x, path, false) }, nil
	case ingress.Any:
		return func(x *exchange, path string) bool { return some(x, path, true) }, nil
	case ingress.Not:
		return func(x *exchange, path string) bool { return !some(x, path, true) }, nil
	case ingress.UsesTLS:
		return func(x *exchange, _ string) bool { return x.in.TLS != nil }, nil
	case ingress.PathBegins:
		return func(_ *exchange, path string) bool { return strings.HasPrefix(path, c.Value) }, nil
	case ingress.ClientIn:
		clients, err := netip.ParsePrefix(c.Value)
		return func(x *exchange, _ string) bool { return prefixContains(clients, x.client) }, err
	}
	return compileComparison(c)
}

// compileComparison compiles a condition that compares a part of the request with a value.
func compileComparison(c *ingress.Condition) (condition, error) {
	matches := func(text string) bool { return text == c.Value }
	if c.Regex {
		expression, err := regexp.Compile(dotMatchesNewline + c.Value)
		if err != nil {
			return nil, err
		}
		matches = expression.MatchString
	}
	switch c.Type {
	case ingress.HostIs:
		return func(x *exchange, _ string) bool { return matches(x.hostname) }, nil
	case ingress.PathIs:
		return func(_ *exchange, path string) bool { return matches(path) }, nil
	case ingress.MethodIs:
		return func(x *exchange, _ string) bool { return matches(x.in.Method) }, nil
	case ingress.HeaderIs:
		name := http.CanonicalHeaderKey(c.Name)
		return func(x *exchange, _ string) bool {
			// Clients must not select a route with a header that only a proxy may set.
			return (x.viaTrustedProxy || !isForwardingHeader(name)) && slices.ContainsFunc(x.in.Header[name], matches)
		}, nil
	case ingress.QueryIs:
		return func(x *exchange, _ string) bool {
			return slices.ContainsFunc(slices.Collect(queryValues(x.in.URL.RawQuery, c.Name)), matches)
		}, nil
	}
	return nil, fmt.Errorf("unknown condition %s: upgrade this node", c.Type)
}
