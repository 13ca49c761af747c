// Package autoscaler carries out HorizontalPodAutoscalers: it sets the replicas of workloads from what nodes measure
// and what Prometheus reports. Measurements are not in the store, so it runs on a timer instead of following changes.
// Plans do not run it; package plan applies minReplicas and maxReplicas. Start at Run; decide is pure and holds all
// policy.
package autoscaler

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/node/usage"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// decideEvery is how often each autoscaler is evaluated. A change of load takes up to 20 s to show fully in the
	// reports, and 1 s to reach the leader, so new Pods are requested within 26 s.
	decideEvery = 5 * time.Second
	// statusEvery limits how often a status is written only because measurements have changed.
	statusEvery = 15 * time.Second
	// workers is how many workloads are evaluated concurrently, so that their writes share entries of the log.
	workers = 32
	// component is the source of Events, named as in Kubernetes.
	component = "horizontal-pod-autoscaler"
)

type hpa = autoscalingv2.HorizontalPodAutoscaler

// Run scales workloads until ctx ends. reports holds what the nodes have measured.
func Run(ctx context.Context, store *state.Store, reports *usage.Table, log *slog.Logger) error {
	s := &scaler{
		store:      store,
		reports:    reports,
		prometheus: newPrometheus(store),
		log:        log.With("controller", "autoscaler"),
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return repeat(ctx, queryEvery, s.prometheus.refresh) })
	g.Go(func() error { return repeat(ctx, decideEvery, s.round) })
	return g.Wait()
}

// repeat calls do at once and then at each interval, until ctx ends.
func repeat(ctx context.Context, interval time.Duration, do func(context.Context)) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		do(ctx)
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
	memories   map[types.UID]memory // by autoscaler; replaced after each round
}

// memory is what the leader remembers about one autoscaler.
type memory struct {
	history history
	written time.Time // when its status was last written
	warned  string    // the message of its last warning Event, as long as the cause persists
}

// group is the autoscalers of one workload. Normally there is only one.
type group struct {
	kind        object.Kind
	key         state.Key
	autoscalers []*hpa
}

// groups returns all autoscalers, grouped by workload.
func groups(r state.Reader) (all []group) {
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
			all = append(all, group{kind: kind, key: t.key})
		}
		g := &all[index[t]]
		g.autoscalers = append(g.autoscalers, a)
	}
	return all
}

// round evaluates every autoscaler once.
func (s *scaler) round(ctx context.Context) {
	all := groups(s.store.View())
	after := make([][]memory, len(all))
	var running errgroup.Group
	running.SetLimit(workers)
	for i, g := range all {
		running.Go(func() error {
			after[i] = s.update(ctx, g)
			return nil
		})
	}
	_ = running.Wait() // the workers return no errors
	s.memories = map[types.UID]memory{}
	for i, g := range all {
		for j, a := range g.autoscalers {
			s.memories[a.UID] = after[i][j]
		}
	}
}

// update evaluates a group in one transaction, and returns what to remember about each autoscaler.
func (s *scaler) update(ctx context.Context, g group) []memory {
	before := make([]memory, len(g.autoscalers))
	for i, a := range g.autoscalers {
		before[i] = s.memories[a.UID]
	}
	var after []memory
	_, err := s.store.Update(ctx, func(tx *state.Txn) error {
		after = s.reconcile(tx, g, before, time.Now())
		return nil
	})
	if err == nil {
		return after
	}
	if ctx.Err() == nil {
		s.log.Warn("workload not scaled", "kind", g.kind.Kind, "key", g.key.String(), "err", err, "retry", decideEvery)
	}
	return before
}

// reconcile scales a workload to the highest count that one of its autoscalers asks for, and updates their statuses.
func (s *scaler) reconcile(tx *state.Txn, g group, before []memory, now time.Time) []memory {
	for _, a := range g.autoscalers {
		if live, ok := state.Get[*hpa](tx, state.KeyOf(a)); !ok || live.ResourceVersion != a.ResourceVersion {
			return before // a commit has changed it since the round began
		}
	}
	target, exists := state.GetKind(tx, g.kind, g.key)
	in := input{now: now, report: s.reports.Get, series: s.prometheus.get}
	if exists {
		in.replicas, _ = object.Replicas(target)
		in.pods = podsOf(tx, target)
	}
	decisions := make([]decision, len(g.autoscalers))
	winner := 0
	for i, a := range g.autoscalers {
		if !exists {
			decisions[i] = withoutTarget(a, now)
			continue
		}
		decisions[i] = decide(a, in, before[i].history)
		if decisions[i].replicas > decisions[winner].replicas {
			winner = i
		}
	}
	if wanted := decisions[winner].replicas; wanted != in.replicas {
		tx.Update(object.WithReplicas(target, wanted))
		for i, a := range g.autoscalers {
			tx.Require(a) // a commit may remove it and declare replicas instead
			decisions[i].noteScaled(in.replicas, wanted, now)
		}
		emit(tx, g.autoscalers[winner], corev1.EventTypeNormal, decisions[winner].rescaled(), now)
	}
	after := make([]memory, len(before))
	for i, a := range g.autoscalers {
		after[i] = record(tx, a, &decisions[i], before[i], now)
	}
	return after
}

// podsOf returns a workload's Pods that are neither terminating nor finished.
func podsOf(r state.Reader, workload object.Object) (pods []*corev1.Pod) {
	for pod := range tables.PodsOf(r, workload) {
		if podcontrol.Active(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// record writes the status and the warning of a decision, unless they repeat what was written before.
func record(tx *state.Txn, a *hpa, d *decision, m memory, now time.Time) memory {
	m.history = d.history
	if d.warning.message != m.warned && d.warning.message != "" {
		emit(tx, a, corev1.EventTypeWarning, d.warning, now)
	}
	m.warned = d.warning.message
	unmeasured := d.status
	unmeasured.CurrentMetrics = a.Status.CurrentMetrics
	if now.Sub(m.written) < statusEvery && apiequality.Semantic.DeepEqual(unmeasured, a.Status) {
		return m
	}
	changed := *a
	changed.Status = d.status
	tx.SetStatus(&changed)
	m.written = now
	return m
}

func emit(tx *state.Txn, a *hpa, eventType string, why cause, now time.Time) {
	event.Emit(tx, event.Event{
		About:   a,
		From:    component,
		Type:    eventType,
		Reason:  why.reason,
		Message: why.message,
	}, now)
}
