//go:build integration

package load_test

import (
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestRuleThatExceedsProcessLimitsIsNamed(t *testing.T) {
	const inObject, inDefinition = "a.yaml:4:1: Widget default/a: spec", "x-kubernetes-validations[1].rule"
	const short = 3 * time.Second
	long := "{a: " + strings.Repeat("x", 400_000) + "}"
	for name, tc := range map[string]struct {
		rule, spec, at string
		time           time.Duration
	}{
		"a huge text":   {"self.a.replace('x', self.a) != ''", long, inObject, celrules.MaxTime},
		"growing lists": {"[[1]]" + strings.Repeat(".map(x, x+x)", 35) + ".all(x, [x]==[x])", "{}", inObject, short},
		"growing types": {"[1]" + strings.Repeat(".map(x, {x: x})", 30) + " == []", "{}", inDefinition, short},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, problems, err := load.WithRuleTime(tc.time).Load(t.Context(), loadtest.TreeWithRule(tc.rule, tc.spec))
			want := tc.at + ": takes too much time or memory to check with this rule: " + tc.rule[:20]
			if err != nil || len(problems) != 1 || !strings.Contains(problems[0].String(), want) {
				t.Errorf("problems %v and error %v, want %q", problems, err, want)
			}
		})
	}
}
