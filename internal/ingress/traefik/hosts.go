package traefik

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// Hosts returns the host names that a condition spells out and may match, sorted. If it may also match other names, the
// list includes ingress.AnyHost.
func Hosts(c *ingress.Condition) []string {
	names := appendHosts([]string{ingress.AnyHost}, c)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, possible := MatchOn(c, name)
		return !possible
	})
}

func appendHosts(names []string, c *ingress.Condition) []string {
	if c.Type == ingress.HostIs && !c.Regex {
		return append(names, c.Value)
	}
	for i := range c.Of {
		names = appendHosts(names, &c.Of[i])
	}
	return names
}

// MatchOn returns what is left of a condition on one Host. possible is false if no request for that Host can match. A
// wildcard stands for the names that the condition does not spell out, because those have Hosts of their own.
func MatchOn(c *ingress.Condition, host string) (m ingress.Match, possible bool) {
	rest := onHost(*c, host)
	if isConstant(rest, ingress.Any) {
		return m, false
	}
	m.Path = ingress.Path{Type: ingress.Prefix, Value: "/"}
	if isConstant(rest, ingress.All) {
		return m, true
	}
	m.Condition = &rest
	required := []ingress.Condition{rest}
	if rest.Type == ingress.All {
		required = rest.Of
	}
	for _, c := range required { // the path is for people to read, and narrows what older routers reject
		switch {
		case c.Type == ingress.PathBegins:
			m.Path = ingress.Path{Type: ingress.Begins, Value: c.Value}
		case c.Type == ingress.PathIs && !c.Regex:
			m.Path = ingress.Path{Type: ingress.Exact, Value: c.Value}
		}
	}
	return m, true
}

// constant returns a condition that is always or never met: All or Any, without operands.
func constant(met bool) ingress.Condition {
	if met {
		return ingress.Condition{Type: ingress.All}
	}
	return ingress.Condition{Type: ingress.Any}
}

func isConstant(c ingress.Condition, kind ingress.ConditionType) bool {
	return c.Type == kind && len(c.Of) == 0
}

// onHost evaluates the parts of a condition that depend only on the host.
func onHost(c ingress.Condition, host string) ingress.Condition {
	switch c.Type {
	case ingress.HostIs:
		if !c.Regex {
			return constant(c.Value == host)
		}
		if !strings.HasPrefix(host, "*") {
			met, _ := regexp.MatchString(c.Value, host) // ParseRule has checked it
			return constant(met)
		}
	case ingress.Not:
		operand := onHost(c.Of[0], host)
		if never := isConstant(operand, ingress.Any); never || isConstant(operand, ingress.All) {
			return constant(never)
		}
		c.Of = []ingress.Condition{operand}
	case ingress.All, ingress.Any:
		var open []ingress.Condition
		for _, operand := range c.Of {
			switch operand = onHost(operand, host); {
			case operand.Type == c.Type:
				open = append(open, operand.Of...)
			case isConstant(operand, ingress.All), isConstant(operand, ingress.Any):
				return operand
			default:
				open = append(open, operand)
			}
		}
		return combine(c.Type, open)
	}
	return c
}
