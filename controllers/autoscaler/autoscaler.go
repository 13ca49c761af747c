// Package autoscaler implements HorizontalPodAutoscalers: it sets the replicas of workloads based on metrics from the
// nodes and from Prometheus. Measurements are not in the store, so each workload is evaluated periodically. Plans do
// not run it; package plan applies minReplicas and maxReplicas. Start at Operators; decideReplicas is pure and holds
// all policy.
package autoscaler

import (
	"context"
	"fmt"
	"sync"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// syncPeriod is how often each autoscaler is evaluated. A change of load takes up to 20 s to show fully in the
	// reports, and 1 s to reach the leader, so new Pods are requested within 26 s.
	syncPeriod = 5 * time.Second
	// statusUpdatePeriod limits how often a status is written only because measurements have changed.
	statusUpdatePeriod = 15 * time.Second
	// workers is how many workloads are evaluated concurrently, so that their writes share Raft log entries.
	workers = 32
	// component is the source of Events, named as in Kubernetes.
	component = "horizontal-pod-autoscaler"
)

type hpa = autoscalingv2.HorizontalPodAutoscaler

// Operators returns the Operators that query Prometheus and scale workloads. reports holds the nodes' usage reports.
func Operators(store *state.Store, reports *usage.Table) []engine.Operator {
	s := &scaler{store: store, reports: reports, prometheus: newPrometheus(store)}
	return []engine.Operator{
		engine.Periodic("prometheus", queryPeriod, s.prometheus.refresh),
		{
			Name:     "autoscaler",
			Triggers: []engine.Trigger{engine.EachIgnoreStatus(targetKey)},
			Next: func(_ state.Reader, key state.Key, _ time.Time) engine.Task {
				return engine.Task{Do: func(ctx context.Context) (time.Duration, error) { return s.sync(ctx, key) }}
			},
			PerGroup: workers,
		},
	}
}

// scaler is the state of one term as leader.
type scaler struct {
	store      *state.Store
	reports    *usage.Table
	prometheus *prometheus
	states     sync.Map // the groupState for each targetKey
}

// groupState holds the states of one workload's autoscalers, by UID.
type groupState map[types.UID]autoscalerState

// autoscalerState is the leader's in-memory state of one autoscaler.
type autoscalerState struct {
	history         scaleHistory
	statusWrittenAt time.Time // when its status was last written
	lastWarning     string    // the message of its last warning Event, while the cause persists
}

// targetKey identifies an autoscaler's workload. Its name is KIND/NAME.
func targetKey(a *hpa) (state.Key, bool) {
	ref := a.Spec.ScaleTargetRef
	return state.Key{Namespace: a.Namespace, Name: ref.Kind + "/" + ref.Name}, true
}

// targetGroup returns the autoscalers with a targetKey, and their workload, which is nil if it does not exist. Normally
// there is only one autoscaler.
func targetGroup(r state.Reader, key state.Key) (autoscalers []*hpa, target object.Object) {
	for a := range state.ListBy(r, tables.AutoscalersByTarget, key.String()) {
		kind, ok := object.ScaleTarget(a)
		if !ok {
			continue // validation rejects it
		}
		autoscalers = append(autoscalers, a)
		if o, ok := state.GetKind(r, kind, state.Key{Namespace: a.Namespace, Name: a.Spec.ScaleTargetRef.Name}); ok {
			target = o
		}
	}
	return autoscalers, target
}

// sync evaluates the autoscalers with a targetKey in one transaction.
func (s *scaler) sync(ctx context.Context, key state.Key) (again time.Duration, err error) {
	stored, _ := s.states.Load(key)
	before, _ := stored.(groupState)
	var after groupState
	err = s.store.Mutate(ctx, func(tx *state.Txn) { after = s.reconcile(tx, key, before, time.Now()) })
	if err != nil {
		return 0, err
	}
	if len(after) == 0 {
		s.states.Delete(key)
		return 0, nil
	}
	s.states.Store(key, after)
	return syncPeriod, nil
}

// reconcile scales a workload to the highest replica count that any of its autoscalers recommends, and updates their
// statuses.
func (s *scaler) reconcile(tx *state.Txn, key state.Key, before groupState, now time.Time) groupState {
	autoscalers, target := targetGroup(tx, key)
	if len(autoscalers) == 0 {
		return nil
	}
	in := workloadState{now: now, report: s.reports.Get, series: s.prometheus.get}
	if target != nil {
		in.replicas, _ = object.Replicas(target)
		in.pods = activePodsOf(tx, target)
	}
	decisions := make([]decision, len(autoscalers))
	winner := 0
	for i, a := range autoscalers {
		if target == nil {
			decisions[i] = missingTargetDecision(a, now)
			continue
		}
		decisions[i] = decideReplicas(a, in, before[a.UID].history)
		if decisions[i].replicas > decisions[winner].replicas {
			winner = i
		}
	}
	if desired := decisions[winner].replicas; desired != in.replicas {
		tx.Update(object.WithReplicas(target, desired))
		for i, a := range autoscalers {
			tx.Require(a) // a concurrent commit may remove the autoscaler and declare replicas instead
			decisions[i].recordRescale(in.replicas, desired, now)
		}
		// The Event is worded as in Kubernetes, because tools parse it.
		message := fmt.Sprintf("New size: %d; reason: %s", desired, decisions[winner].rescaleReason)
		event.For(tx, autoscalers[winner], component, now).Normal("SuccessfulRescale", message)
	}
	after := groupState{}
	for i, a := range autoscalers {
		after[a.UID] = updateStatus(tx, a, &decisions[i], before[a.UID], now)
	}
	return after
}

// activePodsOf returns a workload's Pods that are neither terminating nor finished.
func activePodsOf(r state.Reader, workload object.Object) (pods []*corev1.Pod) {
	for pod := range tables.PodsOf(r, workload) {
		if podcontrol.Active(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// updateStatus writes the status and the warning of a decision, unless they repeat what was written before.
func updateStatus(tx *state.Txn, a *hpa, d *decision, last autoscalerState, now time.Time) autoscalerState {
	last.history = d.history
	if d.warning.message != last.lastWarning && d.warning.message != "" {
		event.For(tx, a, component, now).Warning(d.warning.reason, d.warning.message)
	}
	last.lastWarning = d.warning.message
	withOldMetrics := d.status
	withOldMetrics.CurrentMetrics = a.Status.CurrentMetrics
	if now.Sub(last.statusWrittenAt) < statusUpdatePeriod && apiequality.Semantic.DeepEqual(withOldMetrics, a.Status) {
		return last
	}
	changed := *a
	changed.Status = d.status
	tx.SetStatus(&changed)
	last.statusWrittenAt = now
	return last
}
