package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// committer returns a function that applies manifests to one cluster, and returns their plan.
func committer(t *testing.T) func(manifests ...string) plan.Plan {
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
	cluster.Name = "c"
	store := statetest.New(t, cluster)
	rules := plan.Rules{Default: kube.Default, ValidateUpdate: kube.ValidateUpdate, Message: kube.Message}
	return func(manifests ...string) (p plan.Plan) {
		var desired []plan.Desired
		for _, manifest := range append(manifests, namespaceShop) {
			desired = append(desired, plantest.Desired(t, "a.yaml", manifest))
		}
		statetest.Update(t, store, func(tx *state.Txn) {
			var problems []object.Problem
			if p, problems = plan.Compute(desired, rules, tx); len(problems) > 0 {
				t.Fatal(problems)
			}
			plan.Apply(tx, p, plan.Commit{}, time.Time{})
		})
		return p
	}
}

func TestInventoryShowsAsChartAndIsNotCounted(t *testing.T) {
	const inventory = `{apiVersion: mainstay.dev/v1alpha1, kind: Inventory, metadata: {name: db, namespace: shop},
spec: {releases: [{namespace: shop, name: db, chart: postgresql, version: %s}]}}`
	commit := committer(t)
	commit()
	for _, step := range []struct{ version, want string }{
		{"16.0.1", "[postgresql 16.0.1 is installed]"},
		{"16.0.1", "[]"},
		{"16.2.0", "[postgresql 16.0.1 -> 16.2.0]"},
		{"", "[postgresql 16.2.0 is removed]"},
	} {
		var manifests []string
		if step.version != "" {
			manifests = append(manifests, fmt.Sprintf(inventory, step.version))
		}
		p := commit(manifests...)
		if got := fmt.Sprint(plan.ChartChanges(p)); got != step.want {
			t.Errorf("charts: %s, want %s", got, step.want)
		}
		if p.Counts != (plan.Counts{Untouched: 1}) || len(plan.Describe(p))+len(p.Deletions()) > 0 {
			t.Errorf("%s: counts %+v and objects %v, want only the Namespace", step.want, p.Counts, plan.Describe(p))
		}
	}
}

func TestReloaderAnnotationsRollPods(t *testing.T) {
	const domain = "reloader.stakater.com/"
	for _, tc := range []struct{ workload, config, want string }{
		{domain + `auto: "true"`, "", "settings keys"},
		{domain + `auto: "false"`, "", ""},
		{domain + `auto: "true", mainstay.dev/roll-on-config-change: "false"`, "", ""},
		{domain + `auto: "true"`, domain + `ignore: "true"`, ""},
		{domain + `auto: "true", secrets.exclude.` + domain + `reload: "a, keys"`, "", "settings"},
		{"secret." + domain + `auto: "true"`, "", "keys"},
		{"configmap." + domain + `auto: "true"`, "", "settings"},
		{"configmap." + domain + `reload: "set, un.*, keys"`, "", "unused"},
		{"secret." + domain + `reload: keys`, "", "keys"},
		{domain + `search: "true"`, "", ""},
		{domain + `search: "true"`, domain + `match: "true"`, "settings keys"},
	} {
		web := strings.Replace(configuredShop, object.RollOnConfigAnnotation+`: "true"`, tc.workload, 1)
		manifests := []string{settingsShop, keysShop, unusedShop, web}
		for i := range 3 {
			manifests[i] = strings.Replace(manifests[i], "shop}", "shop, annotations: {"+tc.config+"}}", 1)
		}
		commit := committer(t)
		commit(manifests...)
		var rolled []string
		for i, name := range []string{"settings", "keys", "unused"} {
			manifests[i] = strings.NewReplacer(`a: "1"`, `a: "2"`, "MQ==", "Mg==").Replace(manifests[i])
			if commit(manifests...).Counts.Changed == 2 {
				rolled = append(rolled, name)
			}
		}
		if got := strings.Join(rolled, " "); got != tc.want {
			t.Errorf("{%s} with {%s}: rolls on %q, want %q", tc.workload, tc.config, got, tc.want)
		}
	}
}
