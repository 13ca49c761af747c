package traefik

import (
	"reflect"
	"strings"
	"testing"
)

// FuzzRule checks that parentheses do not change a rule, and that an accepted rule can be evaluated for its hosts.
func FuzzRule(f *testing.F) {
	f.Add("Host(`example.com`) && (PathPrefix(`/api`) || !Method(`GET`))", "")
	f.Add("HostRegexp(`{sub:[a-z]+}.example.com`) && Path(`/a/{id:[0-9]{2}}`, \"/b\")", "v2")
	f.Add("ClientIP(`10.0.0.0/8`) || HeaderRegexp(`A`, `^b`) && Query(`a=b`)", "")
	f.Fuzz(func(t *testing.T, rule, syntax string) {
		c, err := ParseRule(rule, syntax)
		if err != nil {
			return
		}
		for _, host := range Hosts(c) {
			if _, possible := MatchOn(c, host); !possible {
				t.Errorf("the rule cannot match its host %q", host)
			}
		}
		if len(rule)+2 > maxRuleBytes || strings.Count(rule, "(")+strings.Count(rule, "!") >= maxRuleDepth {
			return
		}
		enclosed, err := ParseRule("("+strings.TrimSpace(rule)+")", syntax)
		if err != nil || !reflect.DeepEqual(enclosed, c) {
			t.Errorf("in parentheses, the rule is %+v with the error %v, want %+v", enclosed, err, c)
		}
	})
}
