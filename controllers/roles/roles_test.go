package roles_test

import (
	"slices"
	"testing"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/roles"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func cluster(t *testing.T, level int) *state.Store {
	own := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	own.Status.Level = level
	return statetest.New(t, own)
}

func settle(t *testing.T, s *state.Store) {
	t.Helper()
	err := engine.NewSerialRunner(s, []engine.Controller{roles.Controller()}).RunUntilIdle(t.Context(), time.Unix(0, 0))
	if err != nil {
		t.Fatal(err)
	}
}

// mentions reports whether a stored ClusterRole has a rule for a resource.
func mentions(s *state.Store, name, resource string) bool {
	role, ok := state.Get[*rbacv1.ClusterRole](s.View(), state.Key{Name: name})
	return ok && slices.ContainsFunc(role.Rules, func(r rbacv1.PolicyRule) bool {
		return slices.Contains(r.Resources, resource)
	})
}

func TestClusterRolesWaitForFormatLevel(t *testing.T) {
	s := cluster(t, 3)
	if settle(t, s); state.Len[*rbacv1.ClusterRole](s.View()) > 0 {
		t.Error("roles are stored before every server can read them")
	}
}

func TestClusterRolesAggregateByLabel(t *testing.T) {
	s := cluster(t, object.Level)
	extra := &rbacv1.ClusterRole{Rules: []rbacv1.PolicyRule{{Resources: []string{"widgets"}}}}
	extra.Name, extra.Labels = "extra", map[string]string{"rbac.authorization.k8s.io/aggregate-to-edit": "true"}
	statetest.Put(t, s, extra)
	settle(t, s)
	for role, want := range map[string]bool{"view": false, "edit": true, "admin": true} {
		if !mentions(s, role, "pods") || mentions(s, role, "widgets") != want || mentions(s, role, "secrets") != want {
			t.Errorf("%s: want Pods, and Secrets and widgets: %t", role, want)
		}
	}
	statetest.Update(t, s, func(tx *state.Txn) {
		stored, _ := state.Get[*rbacv1.ClusterRole](tx, state.KeyOf(extra))
		tx.Delete(stored)
	})
	if settle(t, s); mentions(s, "admin", "widgets") {
		t.Error("admin keeps the rules of a deleted role")
	}
}

// If the stored rules of aggregated roles counted, two roles that select each other would keep a rule forever.
func TestClusterRolesInAggregationCycleDropOldRules(t *testing.T) {
	s, pair := cluster(t, object.Level), map[string]string{"pair": "true"}
	for _, name := range []string{"a", "b"} {
		statetest.Put(t, s, &rbacv1.ClusterRole{
			ObjectMeta:      metav1.ObjectMeta{Name: name, Labels: pair},
			AggregationRule: &rbacv1.AggregationRule{ClusterRoleSelectors: []metav1.LabelSelector{{MatchLabels: pair}}},
			Rules:           []rbacv1.PolicyRule{{Resources: []string{"secrets"}}},
		})
	}
	if settle(t, s); mentions(s, "a", "secrets") || mentions(s, "b", "secrets") {
		t.Error("a rule that no role declares is kept")
	}
}

func TestRolesAreReconciledForANewLevelButNotForEveryCommit(t *testing.T) {
	s := cluster(t, 3)
	runs := 0
	counted := roles.Controller()
	counted.Reconcile = func(*state.Txn, state.Key, time.Time) (time.Duration, error) {
		runs++
		return 0, nil
	}
	runner := engine.NewSerialRunner(s, []engine.Controller{counted})
	mustRun := func(want int, change func(*object.Cluster)) {
		t.Helper()
		runs = 0
		statetest.Update(t, s, func(tx *state.Txn) {
			changed := tables.Cluster(tx).DeepCopyObject().(*object.Cluster)
			change(changed)
			tx.SetStatus(changed)
		})
		if err := runner.RunUntilIdle(t.Context(), time.Unix(0, 0)); err != nil || runs != want {
			t.Errorf("%d runs, error %v; want %d", runs, err, want)
		}
	}
	mustRun(1, func(*object.Cluster) {})
	mustRun(0, func(c *object.Cluster) { c.Status.Revision = "next" })
	mustRun(1, func(c *object.Cluster) { c.Status.Level = object.Level })
}
