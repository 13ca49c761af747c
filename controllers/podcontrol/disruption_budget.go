package podcontrol

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// BudgetStatus holds the numbers of Pods in the status of a PodDisruptionBudget.
type BudgetStatus struct {
	Expected int32 // Pods that should exist
	Healthy  int32 // Pods that are ready
	Desired  int32 // Pods that must stay ready
	Allowed  int32 // Pods that may be evicted now
}

// BudgetStatusOf returns what a budget allows now. If the budget has maxUnavailable or a percentage, the expected count
// is the total replicas of the selected Pods' workloads, as in Kubernetes. So a Pod without a workload is expected only
// if minAvailable is an absolute number.
func BudgetStatusOf(r state.Reader, budget *policyv1.PodDisruptionBudget) BudgetStatus {
	status, replicas := countPods(r, budget)
	switch minAvailable, maxUnavailable := budget.Spec.MinAvailable, budget.Spec.MaxUnavailable; {
	case maxUnavailable != nil:
		status.Expected = replicas
		status.Desired = max(replicas-scaledValue(maxUnavailable, replicas), 0)
	case minAvailable != nil && minAvailable.Type == intstr.String:
		status.Expected = replicas
		status.Desired = scaledValue(minAvailable, replicas)
	case minAvailable != nil:
		status.Desired = minAvailable.IntVal
	}
	if status.Expected > 0 {
		status.Allowed = max(status.Healthy-status.Desired, 0)
	}
	return status
}

// countPods returns the numbers of existing and of healthy Pods that the budget selects, and the replicas of their
// workloads.
func countPods(r state.Reader, budget *policyv1.PodDisruptionBudget) (status BudgetStatus, replicas int32) {
	selector := budgetSelector(budget)
	scales := map[types.UID]int32{}
	for pod := range state.List[*corev1.Pod](r, budget.Namespace) {
		if !selector.Matches(labels.Set(pod.Labels)) {
			continue
		}
		owner, top := tables.Owners(r, pod)
		if object.IsJobPod(pod) { // A CronJob has no replicas, but each of its Jobs does.
			top = owner
		}
		if top != nil {
			if _, counted := scales[top.GetUID()]; !counted {
				scales[top.GetUID()] = object.KindOf(top).Workload.Rollout(top).Desired
			}
		}
		if podstatus.PodFinished(pod) {
			continue
		}
		status.Expected++
		if isServing(r, pod) {
			status.Healthy++
		}
	}
	for _, scale := range scales {
		replicas += scale
	}
	return status, replicas
}

// isServing reports whether a Pod is Ready, and is not about to be stopped.
func isServing(r state.Reader, pod *corev1.Pod) bool {
	return podstatus.PodReady(pod) && Active(pod) &&
		!slices.ContainsFunc(stoppingTasks(r, pod), (*object.VolumeTask).HoldsClaim)
}

// stoppingTasks returns the tasks that may stop a Pod without deleting it, when they hold its claim.
func stoppingTasks(r state.Reader, pod *corev1.Pod) (tasks []*object.VolumeTask) {
	for _, claim := range provision.Claims(pod) {
		key := state.Key{Namespace: pod.Namespace, Name: claim}
		if task := tables.BackupTask(r, key); task != nil && task.Spec.StopPods {
			tasks = append(tasks, task)
		}
		if task := tables.Transfer(r, key); task != nil && (task.Spec.StopPods || task.Spec.Step == object.StepWait) {
			tasks = append(tasks, task)
		}
	}
	return tasks
}

// scaledValue resolves an absolute value or a percentage of total. Percentages are rounded up.
func scaledValue(value *intstr.IntOrString, total int32) int32 {
	n, err := intstr.GetScaledValueFromIntOrPercent(value, int(total), true)
	if err != nil {
		return total // Validation rejects such values.
	}
	return int32(n)
}

// budgetSelector returns the budget's selector. As in Kubernetes, a nil selector matches nothing, and an empty selector
// matches everything.
func budgetSelector(budget *policyv1.PodDisruptionBudget) labels.Selector {
	selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector)
	if err != nil {
		return labels.Nothing()
	}
	return selector
}

// BudgetsOf adds the keys of the budgets that select a Pod.
func BudgetsOf(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	for budget := range state.List[*policyv1.PodDisruptionBudget](r, pod.Namespace) {
		if budgetSelector(budget).Matches(labels.Set(pod.Labels)) {
			add(state.KeyOf(budget))
		}
	}
}

// Budgets tracks what budgets still allow during a transaction that evicts Pods. It is not safe for concurrent use.
type Budgets struct {
	reader    state.Reader
	statuses  map[state.Key]*BudgetStatus
	selectors map[*policyv1.PodDisruptionBudget]labels.Selector
	byPod     map[*corev1.Pod][]*policyv1.PodDisruptionBudget
	charged   []*policyv1.PodDisruptionBudget // budgets that evictions were counted against
	parent    *Budgets                        // nil unless this is a dry run
}

// NewBudgets returns the budgets of r.
func NewBudgets(r state.Reader) *Budgets {
	return &Budgets{
		reader:    r,
		statuses:  map[state.Key]*BudgetStatus{},
		selectors: map[*policyv1.PodDisruptionBudget]labels.Selector{},
		byPod:     map[*corev1.Pod][]*policyv1.PodDisruptionBudget{},
	}
}

// DryRun returns a copy for trying out evictions. Evictions counted on the copy do not affect b.
func (b *Budgets) DryRun() *Budgets {
	dryRun := *b
	dryRun.statuses, dryRun.charged = nil, nil
	dryRun.parent = b
	return &dryRun
}

// Require makes tx conflict if any of the healthy Pods that justified the evictions so far changes concurrently.
// Otherwise a drain and a preemption could both use a budget's last eviction. Call it after writing the evictions.
func (b *Budgets) Require(tx *state.Txn) {
	for _, budget := range b.charged {
		needed := b.statuses[state.KeyOf(budget)].Desired
		for pod := range state.List[*corev1.Pod](tx, budget.Namespace) {
			if needed == 0 {
				break
			}
			if isServing(tx, pod) && b.selectors[budget].Matches(labels.Set(pod.Labels)) {
				tx.Require(pod)
				for _, task := range stoppingTasks(tx, pod) {
					tx.Require(task)
				}
				needed--
			}
		}
	}
}

// matching returns the budgets that select a Pod.
func (b *Budgets) matching(pod *corev1.Pod) []*policyv1.PodDisruptionBudget {
	found, known := b.byPod[pod]
	if known {
		return found
	}
	for budget := range state.List[*policyv1.PodDisruptionBudget](b.reader, pod.Namespace) {
		if b.selectors[budget] == nil {
			b.selectors[budget] = budgetSelector(budget)
		}
		if b.selectors[budget].Matches(labels.Set(pod.Labels)) {
			found = append(found, budget)
		}
	}
	b.byPod[pod] = found
	return found
}

// TryEvict returns the name of a budget that does not allow evicting the Pod now. If all budgets allow it, it returns
// "" and counts the Pod as evicted.
func (b *Budgets) TryEvict(pod *corev1.Pod) string {
	if !Active(pod) || pod.Status.Phase == corev1.PodPending {
		return "" // Such a Pod is not serving anyway.
	}
	var charged []*policyv1.PodDisruptionBudget
	for _, budget := range b.matching(pod) {
		status := b.statusOf(budget)
		if !podstatus.PodReady(pod) && canEvictUnhealthy(budget, status) {
			continue
		}
		if status.Allowed < 1 {
			return budget.Name
		}
		charged = append(charged, budget)
	}
	for _, budget := range charged {
		status := b.statusOf(budget)
		status.Allowed--
		status.Healthy--
		b.charged = lists.AppendNew(b.charged, budget)
	}
	return ""
}

func (b *Budgets) statusOf(budget *policyv1.PodDisruptionBudget) *BudgetStatus {
	key := state.KeyOf(budget)
	switch {
	case b.statuses[key] != nil:
	case b.parent == nil:
		b.statuses[key] = new(BudgetStatusOf(b.reader, budget))
	case b.statuses == nil: // Most dry runs involve no budget and need no map.
		b.statuses = map[state.Key]*BudgetStatus{key: new(*b.parent.statusOf(budget))}
	default:
		b.statuses[key] = new(*b.parent.statusOf(budget))
	}
	return b.statuses[key]
}

// canEvictUnhealthy reports whether Pods that are not ready may be evicted even if the budget allows no eviction.
func canEvictUnhealthy(budget *policyv1.PodDisruptionBudget, status *BudgetStatus) bool {
	if policy := budget.Spec.UnhealthyPodEvictionPolicy; policy != nil && *policy == policyv1.AlwaysAllow {
		return true
	}
	return status.Healthy >= status.Desired && status.Desired > 0
}
