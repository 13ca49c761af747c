// Package alerts tells receivers when the cluster's health fails, and when it recovers.
//
// Each receiver has its own worker and its own record in the store, so it sees only its namespaces, and an outage of
// one delays no other. A worker first records a change, then sends it, and then records that it was sent. A leader that
// dies between the last two steps causes a repeat, with the same message ID.
//
// Start at decide, which is pure and holds all policy, and at Service.Operators.
package alerts

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// allDeliveries is more than can be in flight at once.
	allDeliveries = 1 << 30
	// pauseTimeout bounds how long a hanging receiver delays a transfer of leadership.
	pauseTimeout = 5 * time.Second
)

// Config configures a Service. Only Webhooks and Watchdog may be empty.
type Config struct {
	Store    *state.Store
	Checks   func() *health.Checks                      // see health.Monitor.Current
	Observe  func(source string, checks []health.Check) // see health.Monitor.Observe
	Watchdog *health.Watchdog
	Servers  Servers
	Webhooks []Webhook
	Dial     receiver.DialFunc // connects to the addresses that Git names
	DataDir  string
	Log      *slog.Logger
}

// Servers is what alerts need to know about Raft.
type Servers interface {
	// ConfirmLeadership returns nil if a quorum has confirmed that this server is the leader.
	ConfirmLeadership(ctx context.Context) error
	// HasLeader reports whether this server knows a leader.
	HasLeader() bool
	// IsFirstSurvivor reports whether this server has the first name of all that it can reach.
	IsFirstSurvivor(ctx context.Context) bool
}

// Webhook is a receiver from the file that --webhooks names.
type Webhook struct {
	Name   string // begins with object.WebhookPrefix
	Target receiver.Target
}

// Service sends one server's alerts. Safe for concurrent use.
type Service struct {
	Config
	attempts   *prometheus.CounterVec
	deliveries *semaphore.Weighted // each delivery holds 1 until it is recorded
	earlier    openAlerts          // as this server found them when it started
	adopted    sync.Map            // has the names of the receivers whose earlier alerts are in the store

	// delivered has the ID of the leader's last message to each receiver, by name. If a term ends before a delivery is
	// recorded, and this server leads again, it keeps the message from being repeated.
	delivered sync.Map
}

// New returns a Service. Register it to export its metrics.
func New(cfg Config) *Service {
	s := &Service{Config: cfg, attempts: newAttemptCounter(), deliveries: semaphore.NewWeighted(allDeliveries)}
	s.earlier = s.readOpenAlerts()
	return s
}

// Run does what every server does, whether it leads or not, until ctx is done.
func (s *Service) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.WatchQuorum(ctx) })
	g.Go(func() error { return s.copyOpenAlerts(ctx) })
	return g.Wait()
}

// Operators returns the Operators that send alerts and heartbeats. Only the leader may run them, once the store has all
// running Pods.
func (s *Service) Operators() []engine.Operator {
	routes := func(r state.Reader) []route {
		if !hasRecords(r) {
			return nil
		}
		return s.routes(r)
	}
	return []engine.Operator{
		workerOperator("alerts", routes, s.newLeaderWorker),
		engine.Periodic("alert records", stepInterval, s.reviewAndWait), // AlertRecords have no feed
	}
}

// PromisedWork returns what the Operators report to the Watchdog.
func (s *Service) PromisedWork(view state.Reader) (all []health.Work) {
	if !hasRecords(view) {
		return nil
	}
	for _, r := range s.routes(view) {
		all = append(all, health.Delivering(r.part()))
	}
	return all
}

// workerOperator returns an Operator that keeps a worker for each route, and lets it step. Its keys are their names.
func workerOperator(name string, routes func(state.Reader) []route, newWorker func(string) *worker) engine.Operator {
	addRoutes := func(r state.Reader, add func(state.Key)) {
		for _, route := range routes(r) {
			add(state.Key{Name: route.Name})
		}
	}
	var workers sync.Map
	next := func(r state.Reader, key state.Key, _ time.Time) engine.Task {
		if !hasRoute(routes(r), key.Name) {
			workers.Delete(key)
			return engine.Task{}
		}
		stored, ok := workers.Load(key)
		if !ok {
			stored = newWorker(key.Name)
			workers.Store(key, stored)
		}
		w := stored.(*worker)
		return engine.Task{At: w.nextStep, Group: key, Do: w.run}
	}
	triggers := []engine.Trigger{engine.AtStart(addRoutes), engine.Any[*object.Cluster](addRoutes)}
	return engine.Operator{Name: name, Triggers: triggers, Next: next}
}

func hasRoute(routes []route, name string) bool {
	return slices.ContainsFunc(routes, func(r route) bool { return r.Name == name })
}

// hasRecords reports whether all servers can store AlertRecords.
func hasRecords(r state.Reader) bool { return tables.Level(r) >= object.HealthLevel }

// reviewAndWait reviews the records. Unless that must be retried, it then waits for any change of the store.
func (s *Service) reviewAndWait(ctx context.Context) {
	version := s.Store.View().Version
	if s.reviewRecords(ctx) {
		_, _ = s.Store.Wait(ctx, version+1) // the only error is that ctx is done
	}
}

// reviewRecords shows failing deliveries in health, and deletes the records of receivers that no longer exist.
func (s *Service) reviewRecords(ctx context.Context) (ok bool) {
	view := s.Store.View()
	if !hasRecords(view) {
		return true
	}
	ok = true
	routes := s.routes(view)
	s.Observe("alerts", failureChecks(view, routes))
	for record := range state.List[*object.AlertRecord](view, "") {
		if hasRoute(routes, record.Name) {
			continue
		}
		if err := (storedRecord{s.Store, record.Name}).save(ctx, object.AlertRecordSpec{}); err != nil {
			s.Log.Debug("cannot delete the alerts of a removed receiver", "receiver", record.Name, "err", err)
			ok = false
		}
	}
	return ok
}

// Pause waits briefly until all deliveries in flight are recorded, and starts no new ones until resume is called. Call
// it before a transfer of leadership, so that the next leader repeats nothing.
func (s *Service) Pause(ctx context.Context) (resume func()) {
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	if s.deliveries.Acquire(ctx, allDeliveries) != nil {
		return func() {}
	}
	return func() { s.deliveries.Release(allDeliveries) }
}
