// Package roles stores the built-in roles and bindings, and the rules of aggregated ClusterRoles, so that API clients
// see them. Authorization does not depend on the stored copies. Start at Controller.
package roles

import (
	"maps"
	"slices"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/cluster/roles"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Controller returns the controller. It looks at all ClusterRoles together, since any of them may be aggregated into
// another.
func Controller() engine.Controller {
	all := state.Key{Name: "all"}
	return engine.Controller{
		Name: "roles",
		Triggers: []engine.Trigger{
			engine.EachIf(levelDiffers, engine.FixedKey[*object.Cluster](all)),
			engine.Each(engine.FixedKey[*rbacv1.ClusterRole](all)),
			engine.Each(engine.FixedKey[*rbacv1.ClusterRoleBinding](all)),
		},
		Reconcile: reconcile,
	}
}

// levelDiffers keeps the roles from being aggregated again for every commit, which would delay its rollout.
func levelDiffers(old, updated *object.Cluster) bool { return old.Status.Level != updated.Status.Level }

func reconcile(tx *state.Txn, _ state.Key, _ time.Time) (time.Duration, error) {
	if tables.Level(tx) < object.KindFor[*rbacv1.ClusterRole]().Since {
		return 0, nil
	}
	wanted := roles.ClusterRoles(tx)
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		storeRole(tx, wanted[name])
	}
	for _, binding := range roles.BuiltInBindings() {
		if _, exists := state.Get[*rbacv1.ClusterRoleBinding](tx, state.KeyOf(binding)); !exists {
			tx.Create(binding)
		}
	}
	return 0, nil
}

// storeRole creates a built-in role, or updates the rules of a role that is aggregated or was written by another
// Mainstay version.
func storeRole(tx *state.Txn, wanted *rbacv1.ClusterRole) {
	stored, exists := state.Get[*rbacv1.ClusterRole](tx, state.KeyOf(wanted))
	switch {
	case !exists:
		tx.Create(wanted)
	case !apiequality.Semantic.DeepEqual(stored.Rules, wanted.Rules):
		updated := stored.DeepCopy()
		updated.Rules = wanted.Rules
		tx.Update(updated)
	}
}
