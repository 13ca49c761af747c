// Package disruption writes the status of PodDisruptionBudgets: how many Pods may be evicted. It evicts nothing itself.
// Evictions recompute the numbers, since the status may be stale. Start at reconcile.
package disruption

import (
	"time"

	policyv1 "k8s.io/api/policy/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const workers = 4

// Controller returns the PodDisruptionBudget controller.
func Controller() engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.Self[*policyv1.PodDisruptionBudget]),
		engine.EachMany(podcontrol.BudgetsOf),
		engine.EachMany(func(r state.Reader, task *object.VolumeTask, add func(state.Key)) {
			if task.Spec.StopPods { // its Pods do not count as healthy while it holds their claim
				budgetsInNamespace(r, task, add)
			}
		}),
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.EachKind(kind, budgetsInNamespace))
	}
	return engine.Controller{
		Name:      "disruption",
		Workers:   workers,
		Triggers:  triggers,
		Reconcile: reconcile,
	}
}

// budgetsInNamespace adds all budgets in a workload's namespace, since any of them may count the workload's replicas.
// It ignores workloads that another workload controls.
func budgetsInNamespace(r state.Reader, workload object.Object, add func(state.Key)) {
	if metav1.GetControllerOfNoCopy(workload) != nil {
		return
	}
	engine.AddKeys(state.List[*policyv1.PodDisruptionBudget](r, workload.GetNamespace()), add)
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	budget, ok := state.Get[*policyv1.PodDisruptionBudget](tx, key)
	if !ok || budget.DeletionTimestamp != nil {
		return 0, nil
	}
	computed := podcontrol.BudgetStatusOf(tx, budget)
	changed := budget.DeepCopy()
	s := &changed.Status
	s.ObservedGeneration = budget.Generation
	s.ExpectedPods = computed.Expected
	s.CurrentHealthy = computed.Healthy
	s.DesiredHealthy = computed.Desired
	s.DisruptionsAllowed = computed.Allowed
	condition := metav1.Condition{
		Type:               policyv1.DisruptionAllowedCondition,
		Status:             metav1.ConditionTrue,
		Reason:             policyv1.SufficientPodsReason,
		ObservedGeneration: budget.Generation,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
	}
	if computed.Allowed == 0 {
		condition.Status = metav1.ConditionFalse
		condition.Reason = policyv1.InsufficientPodsReason
	}
	apimeta.SetStatusCondition(&s.Conditions, condition)
	tx.SetStatus(changed)
	return 0, nil
}
