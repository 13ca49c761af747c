// Package autoscaler implements HorizontalPodAutoscalers: it sets the replicas of workloads based on metrics from the
// nodes and from Prometheus. Measurements are not in the store, so it runs on a timer instead of following changes.
// Plans do not run it; package plan applies minReplicas and maxReplicas. Start at Run; decideReplicas is pure and holds
// all policy.
package autoscaler

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cluster/event"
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

// Run scales workloads until ctx is done. reports holds the nodes' usage reports.
func Run(ctx context.Context, store *state.Store, reports *usage.Table, log *slog.Logger) error {
	s := &scaler{
		store:      store,
		reports:    reports,
		prometheus: newPrometheus(store),
		log:        log.With("controller", "autoscaler"),
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return runPeriodically(ctx, queryPeriod, s.prometheus.refresh) })
	g.Go(func() error { return runPeriodically(ctx, syncPeriod, s.syncAll) })
	return g.Wait()
}

// runPeriodically calls task immediately and then at each interval, until ctx is done.
func runPeriodically(ctx context.Context, interval time.Duration, task func(context.Context)) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		task(ctx)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// scaler is the state of one term as leader.
type scaler struct {
	store      *state.Store
	reports    *usage.Table
	prometheus *prometheus
	log        *slog.Logger
	states     map[types.UID]autoscalerState // keyed by autoscaler UID; replaced after each round
}

// autoscalerState is the leader's in-memory state of one autoscaler.
type autoscalerState struct {
	history         scaleHistory
	statusWrittenAt time.Time // when its status was last written
	lastWarning     string    // the message of its last warning Event, while the cause persists
}

// targetGroup holds the autoscalers that target one workload. Normally there is only one.
type targetGroup struct {
	kind        object.Kind
	key         state.Key
	autoscalers []*hpa
}

// groupByTarget returns all autoscalers, grouped by workload.
func groupByTarget(r state.Reader) (all []targetGroup) {
	type target struct {
		kind string
		key  state.Key
	}
	index := map[target]int{}
	for a := range state.List[*hpa](r, "") {
		kind, ok := object.ScaleTarget(a)
		if !ok {
			continue // validation rejects it
		}
		t := target{kind.Kind, state.Key{Namespace: a.Namespace, Name: a.Spec.ScaleTargetRef.Name}}
		if _, seen := index[t]; !seen {
			index[t] = len(all)
			all = append(all, targetGroup{kind: kind, key: t.key})
		}
		g := &all[index[t]]
		g.autoscalers = append(g.autoscalers, a)
	}
	return all
}

// syncAll evaluates every autoscaler once.
func (s *scaler) syncAll(ctx context.Context) {
	targets := groupByTarget(s.store.View())
	newStates := make([][]autoscalerState, len(targets))
	var group errgroup.Group
	group.SetLimit(workers)
	for i, g := range targets {
		group.Go(func() error {
			newStates[i] = s.syncGroup(ctx, g)
			return nil
		})
	}
	_ = group.Wait() // the workers return no errors
	s.states = map[types.UID]autoscalerState{}
	for i, g := range targets {
		for j, a := range g.autoscalers {
			s.states[a.UID] = newStates[i][j]
		}
	}
}

// syncGroup evaluates a group in one transaction, and returns the new state of each autoscaler.
func (s *scaler) syncGroup(ctx context.Context, g targetGroup) []autoscalerState {
	before := make([]autoscalerState, len(g.autoscalers))
	for i, a := range g.autoscalers {
		before[i] = s.states[a.UID]
	}
	var after []autoscalerState
	err := s.store.Mutate(ctx, func(tx *state.Txn) { after = s.reconcile(tx, g, before, time.Now()) })
	if err == nil {
		return after
	}
	if ctx.Err() == nil {
		s.log.Warn("scaling failed", "kind", g.kind.Kind, "key", g.key.String(), "err", err, "retry", syncPeriod)
	}
	return before
}

// reconcile scales a workload to the highest replica count that any of its autoscalers recommends, and updates their
// statuses.
func (s *scaler) reconcile(tx *state.Txn, g targetGroup, before []autoscalerState, now time.Time) []autoscalerState {
	for _, a := range g.autoscalers {
		if live, ok := state.Get[*hpa](tx, state.KeyOf(a)); !ok || live.ResourceVersion != a.ResourceVersion {
			return before // a commit has changed the autoscaler since the round began
		}
	}
	target, exists := state.GetKind(tx, g.kind, g.key)
	in := workloadState{now: now, report: s.reports.Get, series: s.prometheus.get}
	if exists {
		in.replicas, _ = object.Replicas(target)
		in.pods = activePodsOf(tx, target)
	}
	decisions := make([]decision, len(g.autoscalers))
	winner := 0
	for i, a := range g.autoscalers {
		if !exists {
			decisions[i] = missingTargetDecision(a, now)
			continue
		}
		decisions[i] = decideReplicas(a, in, before[i].history)
		if decisions[i].replicas > decisions[winner].replicas {
			winner = i
		}
	}
	if desired := decisions[winner].replicas; desired != in.replicas {
		tx.Update(object.WithReplicas(target, desired))
		for i, a := range g.autoscalers {
			tx.Require(a) // a concurrent commit may remove the autoscaler and declare replicas instead
			decisions[i].recordRescale(in.replicas, desired, now)
		}
		// The Event is worded as in Kubernetes, because tools parse it.
		message := fmt.Sprintf("New size: %d; reason: %s", desired, decisions[winner].rescaleReason)
		event.For(tx, g.autoscalers[winner], component, now).Normal("SuccessfulRescale", message)
	}
	after := make([]autoscalerState, len(before))
	for i, a := range g.autoscalers {
		after[i] = updateStatus(tx, a, &decisions[i], before[i], now)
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
