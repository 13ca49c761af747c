package iptables

import (
	"reflect"
	"testing"
)

// FuzzListing checks that further lines of a listing never change the rules before them.
func FuzzListing(f *testing.F) {
	const rule = `-A FORWARD ! -s 10.0.0.0/8 -m comment --comment "a \" -j b" -g DOCKER`
	f.Add("-P FORWARD DROP\n-N DOCKER\n"+rule, "-A FORWARD -j ACCEPT")
	f.Fuzz(func(t *testing.T, listing, more string) {
		whole := Parse(listing + "\n" + more)
		for name, chain := range Parse(listing) {
			rules := whole[name].Rules
			if !whole.Has(name) || len(rules) < len(chain.Rules) {
				t.Fatalf("the chain %q has lost rules", name)
			}
			for i, rule := range chain.Rules {
				if !reflect.DeepEqual(rule, rules[i]) {
					t.Errorf("%+v becomes %+v", rule, rules[i])
				}
			}
		}
	})
}
