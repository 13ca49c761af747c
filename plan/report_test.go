package plan_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestDescribeListsObjectsLocationsAndFields(t *testing.T) {
	s := statetest.New(t)
	activate(t, s, tree{{"ns.yaml", namespaceShop}, {"c.yaml", configShop}, {"web.yaml", webShop}}, commitA)
	p := activate(t, s, tree{
		{"ns.yaml", namespaceShop},
		{"moved.yaml", strings.Replace(configShop, "'1'", "'2'", 1)},
		{"pod.yaml", podShop},
	}, commitB)
	want := []plan.ObjectChange{
		{
			Action:     plan.Update,
			APIVersion: "v1",
			Kind:       "ConfigMap",
			Namespace:  "shop",
			Name:       "c",
			Path:       "moved.yaml",
			Line:       1,
			Fields:     []fielddiff.Change{{Path: "data.a", Old: `"1"`, New: `"2"`}},
		},
		{
			Action:     plan.Create,
			APIVersion: "v1",
			Kind:       "Pod",
			Namespace:  "shop",
			Name:       "job",
			Path:       "pod.yaml",
			Line:       1,
		},
		{
			Action:     plan.Delete,
			APIVersion: "apps/v1",
			Kind:       "Deployment",
			Namespace:  "shop",
			Name:       "web",
			Path:       "web.yaml",
			Line:       1,
		},
	}
	if diff := cmp.Diff(want, plan.Describe(p)); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
}

// `mainstay plan` exits with 0 only for an empty report.
func TestReportEmpty(t *testing.T) {
	secret := plan.ObjectChange{Kind: "Secret"}
	pods := effect.PodReport{Workloads: []effect.Workload{{Name: "web"}}}
	for name, tc := range map[string]struct {
		report effect.Report
		empty  bool
	}{
		"nothing changes": {effect.Report{}, true},
		"a problem":       {effect.Report{Problems: []object.Problem{{}}}, false},
		"a Secret":        {effect.Report{Objects: []plan.ObjectChange{secret}}, false},
		"another object":  {effect.Report{Objects: []plan.ObjectChange{secret, {Kind: "Pod"}}}, false},
		"only Pods":       {effect.Report{Pods: pods}, false},
	} {
		if got := tc.report.Empty(); got != tc.empty {
			t.Errorf("%s: Empty = %t, want %t", name, got, tc.empty)
		}
	}
}
