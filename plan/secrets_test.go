package plan_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// withLogin returns two Secrets, and a Deployment that restarts when the key password of the first changes.
func withLogin(password string) tree {
	const secret = `{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: shop},
  data: {user: YWRh, password: %s}}`
	const web = `{apiVersion: apps/v1, kind: Deployment,
  metadata: {name: web, namespace: shop, annotations: {mainstay.dev/roll-on-config-change: "true"}},
  spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [
    {name: web, image: "web:1", env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: password}}}]}]}}}}`
	return tree{
		{"ns.yaml", namespaceShop},
		{"s.yaml", fmt.Sprintf(secret, password)},
		{"other.yaml", "{apiVersion: v1, kind: Secret, metadata: {name: other, namespace: shop}}"},
		{"web.yaml", web},
	}
}

// P11
func TestMaskSecretsIgnoresDeclaredValues(t *testing.T) {
	const correct, wrong = "b25l", "dHdv"
	s := statetest.New(t)
	activate(t, s, withLogin(correct), commitA)
	for name, tc := range map[string]struct {
		changed map[string][]string
		want    []string
	}{
		"not named":     {nil, nil},
		"no key":        {map[string][]string{"shop/db": nil}, nil},
		"an unused key": {map[string][]string{"shop/db": {"user"}}, []string{"Secret"}},
		"a used key":    {map[string][]string{"shop/db": {"password"}}, []string{"Secret", "Deployment"}},
	} {
		var reports []effect.Report
		for _, guess := range []string{correct, wrong} {
			desired := withLogin(guess).desired(t)
			plan.MaskSecrets(desired, tc.changed, s.View())
			p, problems := plan.Compute(desired, rules, s.View())
			reports = append(reports, effect.Report{Counts: p.Counts, Objects: plan.Describe(p), Problems: problems})
		}
		if diff := cmp.Diff(reports[0], reports[1]); diff != "" {
			t.Errorf("%s: the plan depends on the guess (-correct +wrong):\n%s", name, diff)
		}
		var kinds []string
		for _, c := range reports[0].Objects {
			kinds = append(kinds, c.Kind)
		}
		if diff := cmp.Diff(tc.want, kinds); diff != "" || len(reports[0].Problems) > 0 {
			t.Errorf("%s: problems %v, changes (-want +got):\n%s", name, reports[0].Problems, diff)
		}
	}
}
