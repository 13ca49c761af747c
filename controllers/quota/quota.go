// Package quota keeps the status of ResourceQuotas up to date. It enforces nothing: quotas are checked when a commit is
// planned. Start at Controller.
package quota

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Controller returns the controller that writes status.hard and status.used.
func Controller() engine.Controller {
	var triggers []engine.Trigger
	for _, kind := range admission.CountedKinds() { // these include ResourceQuotas
		triggers = append(triggers, engine.EachKind(kind, quotasInNamespace))
	}
	return engine.Controller{Name: "quota", Triggers: triggers, Reconcile: reconcile}
}

// quotasInNamespace adds the quotas in an object's namespace.
func quotasInNamespace(r state.Reader, obj object.Object, add func(state.Key)) {
	if state.Len[*corev1.ResourceQuota](r) == 0 {
		return
	}
	engine.AddKeys(state.List[*corev1.ResourceQuota](r, obj.GetNamespace()), add)
}

func reconcile(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	quota, ok := state.Get[*corev1.ResourceQuota](tx, key)
	if !ok {
		return 0, nil
	}
	quota = quota.DeepCopy()
	quota.Status = corev1.ResourceQuotaStatus{Hard: quota.Spec.Hard, Used: admission.QuotaUsage(tx, quota)}
	tx.SetStatus(quota)
	return 0, nil
}
