package plan

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// addExternalChanges corrects the changed Secrets of a plan for those that ExternalSecrets create. A Secret that an
// ExternalSecret takes over keeps its values until they are fetched. One that loses its ExternalSecret is removed.
func (c *planner) addExternalChanges(changed map[string]reload.Change) {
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
			delete(changed, reload.SecretID(change.Key))
		}
		e, ok := change.Before.(*esapi.ExternalSecret)
		if !ok {
			continue
		}
		key := state.Key{Namespace: e.Namespace, Name: e.TargetName()}
		secret, exists := state.Get[*corev1.Secret](c.reader, key)
		if exists && esapi.IsFetched(secret) && !targets[key] && !c.isDeclared("secrets", key) {
			changed[reload.SecretID(key)] = reload.ChangeOf(secret, nil)
		}
	}
}
