package podcontrol

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Room holds the numbers of Pods in the status of a PodDisruptionBudget.
type Room struct {
	Expected int32 // all Pods that there should be
	Healthy  int32 // Pods that are ready
	Desired  int32 // Pods that must stay ready
	Allowed  int32 // Pods that may be evicted now
}

// RoomOf returns what a budget allows now. As in Kubernetes, the expected Pods of a budget with maxUnavailable or a
// percentage are the replicas of the Pods' workloads, so Pods without a workload count only for an absolute
// minAvailable.
func RoomOf(r state.Reader, budget *policyv1.PodDisruptionBudget) Room {
	room, replicas := count(r, budget)
	switch least, most := budget.Spec.MinAvailable, budget.Spec.MaxUnavailable; {
	case most != nil:
		room.Expected = replicas
		room.Desired = max(replicas-share(most, replicas), 0)
	case least != nil && least.Type == intstr.String:
		room.Expected = replicas
		room.Desired = share(least, replicas)
	case least != nil:
		room.Desired = least.IntVal
	}
	if room.Expected > 0 {
		room.Allowed = max(room.Healthy-room.Desired, 0)
	}
	return room
}

// count returns the numbers of existing and of healthy Pods that the budget selects, and the replicas of their
// workloads.
func count(r state.Reader, budget *policyv1.PodDisruptionBudget) (room Room, replicas int32) {
	selector := budgetSelector(budget)
	scales := map[types.UID]int32{}
	for pod := range state.List[*corev1.Pod](r, budget.Namespace) {
		if !selector.Matches(labels.Set(pod.Labels)) {
			continue
		}
		maker, top := tables.Owners(r, pod)
		if object.OfJob(pod) { // A CronJob has no replicas, but each of its runs has.
			top = maker
		}
		if top != nil {
			if _, counted := scales[top.GetUID()]; !counted {
				scales[top.GetUID()] = object.KindOf(top).Workload.Rollout(top).Wanted
			}
		}
		if object.PodFinished(pod) {
			continue
		}
		room.Expected++
		if object.PodReady(pod) && Active(pod) {
			room.Healthy++
		}
	}
	for _, scale := range scales {
		replicas += scale
	}
	return room, replicas
}

// share resolves an absolute value or a percentage of all. Percentages are rounded up.
func share(value *intstr.IntOrString, all int32) int32 {
	n, err := intstr.GetScaledValueFromIntOrPercent(value, int(all), true)
	if err != nil {
		return all // Validation rejects such values.
	}
	return int32(n)
}

// budgetSelector returns the budget's selector. As in Kubernetes, a missing one matches nothing, and an empty one
// everything.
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
	rooms     map[state.Key]*Room
	selectors map[*policyv1.PodDisruptionBudget]labels.Selector
	covering  map[*corev1.Pod][]*policyv1.PodDisruptionBudget
	spent     []*policyv1.PodDisruptionBudget // those that evictions were counted against
	parent    *Budgets                        // nil unless this is a trial
}

// NewBudgets returns the budgets of r.
func NewBudgets(r state.Reader) *Budgets {
	return &Budgets{
		reader:    r,
		rooms:     map[state.Key]*Room{},
		selectors: map[*policyv1.PodDisruptionBudget]labels.Selector{},
		covering:  map[*corev1.Pod][]*policyv1.PodDisruptionBudget{},
	}
}

// Trial returns a copy for trying out evictions. What it counts does not affect b.
func (b *Budgets) Trial() *Budgets {
	trial := *b
	trial.rooms, trial.spent = nil, nil
	trial.parent = b
	return &trial
}

// Require makes tx conflict if one of the Pods changes on which the budgets rely for the evictions counted so far.
// Otherwise a drain and a preemption could both use a budget's last eviction. Call it after writing the evictions.
func (b *Budgets) Require(tx *state.Txn) {
	for _, budget := range b.spent {
		needed := b.rooms[state.KeyOf(budget)].Desired
		for pod := range state.List[*corev1.Pod](tx, budget.Namespace) {
			if needed == 0 {
				break
			}
			if object.PodReady(pod) && Active(pod) && b.selectors[budget].Matches(labels.Set(pod.Labels)) {
				tx.Require(pod)
				needed--
			}
		}
	}
}

// covers returns the budgets that select a Pod.
func (b *Budgets) covers(pod *corev1.Pod) []*policyv1.PodDisruptionBudget {
	found, known := b.covering[pod]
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
	b.covering[pod] = found
	return found
}

// Refuse returns the name of a budget that does not allow evicting the Pod now. If all budgets allow it, Refuse returns
// "" and counts the Pod as evicted.
func (b *Budgets) Refuse(pod *corev1.Pod) string {
	if !Active(pod) || pod.Status.Phase == corev1.PodPending {
		return "" // Such a Pod does not serve anyway.
	}
	var charged []*policyv1.PodDisruptionBudget
	for _, budget := range b.covers(pod) {
		room := b.room(budget)
		if !object.PodReady(pod) && mayGoUnhealthy(budget, room) {
			continue
		}
		if room.Allowed < 1 {
			return budget.Name
		}
		charged = append(charged, budget)
	}
	for _, budget := range charged {
		room := b.room(budget)
		room.Allowed--
		room.Healthy--
		if !slices.Contains(b.spent, budget) {
			b.spent = append(b.spent, budget)
		}
	}
	return ""
}

func (b *Budgets) room(budget *policyv1.PodDisruptionBudget) *Room {
	key := state.KeyOf(budget)
	switch {
	case b.rooms[key] != nil:
	case b.parent == nil:
		b.rooms[key] = new(RoomOf(b.reader, budget))
	case b.rooms == nil: // Most trials meet no budget and need no map.
		b.rooms = map[state.Key]*Room{key: new(*b.parent.room(budget))}
	default:
		b.rooms[key] = new(*b.parent.room(budget))
	}
	return b.rooms[key]
}

// mayGoUnhealthy reports whether Pods that are not ready may be evicted even if the budget allows no eviction.
func mayGoUnhealthy(budget *policyv1.PodDisruptionBudget, room *Room) bool {
	if policy := budget.Spec.UnhealthyPodEvictionPolicy; policy != nil && *policy == policyv1.AlwaysAllow {
		return true
	}
	return room.Healthy >= room.Desired && room.Desired > 0
}
