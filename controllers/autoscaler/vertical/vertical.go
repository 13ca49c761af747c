// Package vertical implements VerticalPodAutoscalers. It learns what the containers of all workloads use, writes the
// recommendations, and resizes or evicts the Pods that are too far from them. New Pods get their size from package
// admission, so plans show it too. Measurements are not in the store, so each autoscaler is evaluated periodically.
// Start at Operator; history.recommend and updater.update hold the policy.
package vertical

import (
	"context"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// syncPeriod is shorter than the first restart backoff, so that a killed container restarts with more memory.
	syncPeriod = 5 * time.Second
	// statusPeriod limits how often a status is written, unless a container needs more memory.
	statusPeriod = time.Minute
	// checkpointPeriod is the most history that a change of leader loses.
	checkpointPeriod = 15 * time.Minute
	// searchPeriod is the delay after a search for room that found none. A search reads every Pod of the cluster.
	searchPeriod = time.Minute
	// significantChange is the relative change that is worth a status write, or the update of a long-running Pod.
	significantChange = 0.1
	// component is the source of Events, named as in Kubernetes.
	component = "vpa-updater"
)

type vpa = vpaapi.VerticalPodAutoscaler

// Scheduler says where a Pod of another size could run.
type Scheduler struct {
	ReplacementNode func(r state.Reader) func(changed *corev1.Pod) string    // see package sched
	PoolCanGrowFor  func(tx *state.Txn, pod *corev1.Pod, now time.Time) bool // nodepool.CanGrowFor
}

// sampleKey is the key of the Task that learns. Every other key is that of an autoscaler.
var sampleKey = state.Key{Name: "sample"}

// Operator returns the Operator that learns and scales. It reads the nodes' reports from reports, and publishes there
// what containers need.
func Operator(store *state.Store, reports *usage.Table, scheduler Scheduler) engine.Operator {
	s := &scaler{
		learner:   newLearner(store.View(), reports, time.Now()),
		store:     store,
		scheduler: scheduler,
		states:    map[state.Key]autoscalerState{},
	}
	reports.PutNeeds(s.needs())
	return engine.Operator{
		Name: "vertical-autoscaler",
		Triggers: []engine.Trigger{
			engine.Once(sampleKey),
			engine.EachIgnoreStatus(engine.Self[*vpa]),
			engine.AtStart(engine.All[*object.UsageCheckpoint]), // the autoscaler may be gone
		},
		Next: func(_ state.Reader, key state.Key, _ time.Time) engine.Task {
			return engine.Task{Do: func(ctx context.Context) (time.Duration, error) { return s.sync(ctx, key) }}
		},
		PerGroup: 1, // Tasks share the scaler, and each autoscaler must see the room that the others have taken
	}
}

// scaler is the state of one term as leader.
type scaler struct {
	*learner
	store     *state.Store
	scheduler Scheduler
	states    map[state.Key]autoscalerState
}

// autoscalerState is the leader's in-memory state of one autoscaler.
type autoscalerState struct {
	uid                 types.UID
	statusWrittenAt     time.Time
	checkpointWrittenAt time.Time
	resizedAt           time.Time // when a Pod was last resized in place
	searchedAt          time.Time // when a search for room last found none
	blocked             obstacle
}

// sync takes a sample, evaluates an autoscaler, or deletes the checkpoint of one that is gone.
func (s *scaler) sync(ctx context.Context, key state.Key) (again time.Duration, err error) {
	now := time.Now()
	if key == sampleKey {
		s.sampleIfDue(s.store.View(), now)
		return syncPeriod, nil
	}
	var next autoscalerState
	err = s.store.Mutate(ctx, func(tx *state.Txn) { next = s.reconcile(tx, key, s.states[key], now) })
	if err != nil {
		return 0, err
	}
	if next.uid == "" {
		delete(s.states, key)
		return 0, nil
	}
	s.states[key] = next
	return syncPeriod, nil
}

// reconcile updates one autoscaler's status, Pods and checkpoint. It is safe to repeat after a conflict. It returns the
// zero state if the autoscaler is gone.
func (s *scaler) reconcile(tx *state.Txn, key state.Key, last autoscalerState, now time.Time) autoscalerState {
	stored, ok := state.Get[*vpa](tx, key)
	if !ok {
		if checkpoint, ok := state.Get[*object.UsageCheckpoint](tx, key); ok {
			tx.Delete(checkpoint)
		}
		return autoscalerState{}
	}
	if last.uid != stored.UID {
		last = autoscalerState{uid: stored.UID}
	}
	a, workload := stored.DeepCopy(), targetOf(tx, stored)
	if workload == nil { // lint rejects this, but a rollback may delete only the workload
		a.Status.Recommendation = vpaapi.PodRecommendation{}
		setStatus(tx, a, 0, obstacle{}, now)
		return last
	}
	m, pods := s.of(workload), 0
	if settled := last.resizedAt.Add(syncPeriod); settled.After(m.sameSizeSince) {
		m.sameSizeSince = settled
	}
	for pod := range tables.PodsOf(tx, workload) {
		m.addKills(tx, workload, pod, now)
		pods++
	}
	recommendation := recommendPod(a, workload, &m.WorkloadUsage)
	isUrgent := a.Status.ObservedGeneration != a.Generation || needsMore(a.Status.Recommendation, recommendation)
	mayWrite := isUrgent || now.Sub(last.statusWrittenAt) >= statusPeriod
	isNews := isUrgent || mayWrite && differs(a.Status.Recommendation, recommendation)
	if isNews {
		a.Status.Recommendation = recommendation
	}
	if isNews || now.Sub(last.searchedAt) >= searchPeriod {
		u := &updater{tx: tx, a: a, workload: workload, now: now, holdUntil: m.HoldUntil.Time, scheduler: s.scheduler}
		u.update()
		last.record(u)
	}
	if writes := tx.Writes(); mayWrite {
		if setStatus(tx, a, pods, last.blocked, now); tx.Writes() > writes {
			last.statusWrittenAt = now
		}
	}
	if isNews || now.Sub(last.checkpointWrittenAt) >= checkpointPeriod {
		putCheckpoint(tx, key, &m.WorkloadUsage)
		last.checkpointWrittenAt = now
	}
	return last
}

func (s *autoscalerState) record(u *updater) {
	s.blocked = u.blocked
	if u.resized > 0 {
		s.resizedAt = u.now
	}
	if u.nodeFor != nil && u.tx.Writes() == 0 {
		s.searchedAt = u.now
	}
}

// targetOf returns an autoscaler's workload, or nil.
func targetOf(r state.Reader, a *vpa) object.Object {
	kind, ok := object.WorkloadKind(a.TargetKind())
	if !ok {
		return nil
	}
	workload, ok := state.GetKind(r, kind, state.Key{Namespace: a.Namespace, Name: a.Spec.TargetRef.Name})
	if !ok {
		return nil
	}
	return workload
}

// needsMore reports whether a container needs more memory than before, or has its first recommendation for a resource.
func needsMore(before, after vpaapi.PodRecommendation) bool {
	return slices.ContainsFunc(after.ContainerRecommendations, func(c vpaapi.ContainerRecommendation) bool {
		old := before.For(c.ContainerName).Target
		return len(c.Target) > len(old) || c.Target.Memory().Cmp(*old.Memory()) > 0
	})
}

// differs reports whether a target has changed at all, or a bound significantly.
func differs(before, after vpaapi.PodRecommendation) bool {
	return len(before.ContainerRecommendations) != len(after.ContainerRecommendations) ||
		slices.ContainsFunc(after.ContainerRecommendations, func(c vpaapi.ContainerRecommendation) bool {
			old := before.For(c.ContainerName)
			return !apiequality.Semantic.DeepEqual(old.Target, c.Target) ||
				max(change(old.LowerBound, c.LowerBound), change(old.UpperBound, c.UpperBound),
					change(old.UncappedTarget, c.UncappedTarget)) >= significantChange
		})
}

// change returns the sum of the relative changes of the resources in after.
func change(before, after corev1.ResourceList) (sum float64) {
	for name, amount := range after {
		if old := before[name]; !old.Equal(amount) {
			sum += math.Abs(amount.AsApproximateFloat64()/old.AsApproximateFloat64() - 1)
		}
	}
	return sum
}

// setStatus completes the status of a, which must not be shared, and writes it if it has changed.
func setStatus(tx *state.Txn, a *vpa, pods int, blocked obstacle, now time.Time) {
	set := func(conditionType string, status metav1.ConditionStatus, reason, message string) {
		apimeta.SetStatusCondition(&a.Status.Conditions, metav1.Condition{
			Type:               conditionType,
			Status:             status,
			Reason:             reason,
			Message:            message,
			LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		})
	}
	if len(a.Status.Recommendation.ContainerRecommendations) > 0 {
		set(vpaapi.RecommendationProvided, metav1.ConditionTrue, "Measured", "")
	} else {
		set(vpaapi.RecommendationProvided, metav1.ConditionFalse, "NotMeasured", "no scaled container was measured yet")
	}
	if pods == 0 {
		set(vpaapi.NoPodsMatched, metav1.ConditionTrue, vpaapi.NoPodsMatched, "the workload has no Pods")
	} else {
		apimeta.RemoveStatusCondition(&a.Status.Conditions, vpaapi.NoPodsMatched)
	}
	if blocked.reason != "" {
		set(vpaapi.UpdateBlocked, metav1.ConditionTrue, blocked.reason, blocked.message)
	} else {
		apimeta.RemoveStatusCondition(&a.Status.Conditions, vpaapi.UpdateBlocked)
	}
	a.Status.ObservedGeneration = a.Generation
	tx.SetStatus(a)
}

func putCheckpoint(tx *state.Txn, key state.Key, w *object.WorkloadUsage) {
	checkpoint := &object.UsageCheckpoint{Spec: *w.DeepCopy()}
	if old, ok := state.Get[*object.UsageCheckpoint](tx, key); ok {
		checkpoint.ObjectMeta = old.ObjectMeta
		tx.Update(checkpoint)
		return
	}
	checkpoint.Namespace, checkpoint.Name = key.Namespace, key.Name
	tx.Create(checkpoint)
}
