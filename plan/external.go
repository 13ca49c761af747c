package plan

import (
	"cmp"
	"maps"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/addon/certmanager/certapi"
	"github.com/mainstay-cluster/mainstay/addon/externalsecrets/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// RollOnSecretChange triggers the same rollouts as a commit that makes this change to a Secret. Either before or after
// may be nil. It reports whether the data differs.
func RollOnSecretChange(tx *state.Txn, before, after *corev1.Secret) bool {
	var old, current object.Object
	if before != nil {
		old = before
	}
	if after != nil {
		current = after
	}
	if old == nil && current == nil {
		return false
	}
	data := configDataOf(old, current)
	if maps.Equal(data.before, data.after) {
		return false
	}
	secret := cmp.Or(after, before)
	changed := map[string]configData{secretID(state.KeyOf(secret)): data}
	isDeferred := upgrade.Deferred(tx, upgrade.Reloader)
	var rolled []object.Object
	for _, kind := range object.Workloads() {
		for live := range state.ListKind(tx, kind, secret.Namespace) {
			if _, ok := rollPolicyOf(live); !ok || isDeferred(live) {
				continue
			}
			if tables.IsDeclared(tx, live) && usesChangedConfig(live, live, changed) {
				rolled = append(rolled, withConfigChange(live))
			}
		}
	}
	for _, workload := range rolled {
		tx.Update(workload)
	}
	return true
}

func secretID(key state.Key) string {
	return podspec.Reference{Kind: "Secret", Name: key.Name}.ObjectKey(key.Namespace)
}

// addExternalChanges corrects the changed Secrets of a plan for those that ExternalSecrets create. A Secret that an
// ExternalSecret takes over keeps its values until they are fetched. One that loses its ExternalSecret is removed.
func (c *planner) addExternalChanges(changed map[string]configData) {
	targets := map[state.Key]bool{}
	for i := range c.desired {
		if e, ok := c.desired[i].Object.(*esapi.ExternalSecret); ok {
			targets[state.Key{Namespace: e.Namespace, Name: e.TargetName()}] = true
		}
		if certificate, ok := c.desired[i].Object.(*certapi.ManagedCertificate); ok {
			targets[state.Key{Namespace: certificate.Namespace, Name: certificate.Spec.SecretName}] = true
		}
	}
	for i := range c.plan.Changes {
		change := &c.plan.Changes[i]
		if change.Kind.Kind == "Secret" && change.Action == Delete && targets[change.Key] {
			delete(changed, secretID(change.Key))
		}
		e, ok := change.Before.(*esapi.ExternalSecret)
		if !ok {
			continue
		}
		key := state.Key{Namespace: e.Namespace, Name: e.TargetName()}
		secret, exists := state.Get[*corev1.Secret](c.reader, key)
		if exists && esapi.IsFetched(secret) && !targets[key] && !c.isDeclared("secrets", key) {
			changed[secretID(key)] = configDataOf(secret, nil)
		}
	}
}
