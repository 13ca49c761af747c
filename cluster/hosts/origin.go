package hosts

import (
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/state"
)

// RulesOf returns the rules that one Ingress or route contributes to the Host with a key.
func RulesOf(r state.Reader, key string, origin ingress.RouteRef) (rules []ingress.Rule) {
	host, ok := Get(r, key)
	if !ok {
		return nil
	}
	for _, rule := range host.Rules {
		if rule.Origin == origin {
			rules = append(rules, rule)
		}
	}
	return rules
}
