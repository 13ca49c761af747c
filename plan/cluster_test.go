package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const derivedID = "repo-0123456789"

// undeclaredCluster returns the store of a running cluster that level 6 started without mainstay.yaml. Its Cluster has
// no defaults.
func undeclaredCluster(t *testing.T) *state.Store {
	t.Helper()
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level, Store: "first"}}
	cluster.Name = derivedID
	s := statetest.New(t)
	_, err := s.Update(t.Context(), func(tx *state.Txn) error {
		tx.Create(cluster)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	activate(t, s, tree{{"ns.yaml", namespaceShop}}, commitA)
	return s
}

func withClusterFile(name, spec string) tree {
	const format = "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: %s}, spec: {%s}}"
	cluster := fmt.Sprintf(format, name, spec)
	return tree{{"ns.yaml", namespaceShop}, {"mainstay.yaml", cluster}}
}

func TestP16ClusterCanBeDeclaredLater(t *testing.T) {
	for name, tc := range map[string]struct{ name, spec string }{
		"with the name that it has": {name: derivedID, spec: "keepVolumes: 1h"},
		"with its first name":       {name: "prod", spec: "keepVolumes: 1h"},
		"with its id":               {name: "prod", spec: "keepVolumes: 1h, id: " + derivedID},
	} {
		t.Run(name, func(t *testing.T) {
			s := undeclaredCluster(t)
			p := activate(t, s, withClusterFile(tc.name, tc.spec), commitB)
			if want := (plan.Counts{Changed: 1, Untouched: 1}); p.Counts != want {
				t.Errorf("counts = %+v, want %+v", p.Counts, want)
			}
			got := tables.Cluster(s.View())
			isAsDeclared := got.Name == tc.name && got.Spec.KeepVolumes != nil
			if !isAsDeclared || got.ID() != derivedID || got.Status.Store != "first" {
				t.Errorf("cluster = %+v, want the declared name and setting, and the same id and status", got)
			}
			activate(t, s, withClusterFile(tc.name, ""), commitA)
			if got := tables.Cluster(s.View()); got.ID() != derivedID || state.Len[*object.Cluster](s.View()) != 1 {
				t.Errorf("after the next commit, cluster = %+v, want only one, with the same id", got)
			}
			if problems := rejected(t, s, withClusterFile("second", "")); len(problems) != 1 {
				t.Errorf("a second name: problems = %v, want one", problems)
			}
		})
	}
}

func TestClusterDeclaredLaterKeepsWhatNodesUse(t *testing.T) {
	for spec, want := range map[string]string{
		"podCIDR: 10.1.0.0/16":     "immutable: keep 10.244.0.0/16",
		"serviceCIDR: 10.2.0.0/16": "immutable",
		"id: repo-aaaaaaaaaa":      "has the id " + derivedID,
	} {
		for _, name := range []string{derivedID, "prod"} {
			problems := rejected(t, undeclaredCluster(t), withClusterFile(name, spec))
			if len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
				t.Errorf("%s, %s: problems = %v, want one with %q", name, spec, problems, want)
			}
		}
	}
}
