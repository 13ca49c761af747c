package garbagecollector

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// fetchedSecretGC returns the controller that marks a Secret as retained once its ExternalSecret is gone. The Secret is
// then treated like one that was removed from Git. The controller is keyed by Secret.
func fetchedSecretGC() engine.Controller {
	return engine.Controller{
		Name: "garbage-fetched-secrets",
		Triggers: []engine.Trigger{
			engine.Each(func(s *corev1.Secret) (state.Key, bool) { return state.KeyOf(s), esapi.IsFetched(s) }),
			engine.EachIgnoreStatus(func(e *esapi.ExternalSecret) (state.Key, bool) {
				return state.Key{Namespace: e.Namespace, Name: e.TargetName()}, true
			}),
		},
		Reconcile: retainIfUnowned,
	}
}

func retainIfUnowned(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	secret, ok := state.Get[*corev1.Secret](tx, key)
	if ok && esapi.IsFetched(secret) && tables.ExternalSecretOf(tx, key) == nil {
		tx.Update(retention.Retain(secret))
	}
	return 0, nil
}
