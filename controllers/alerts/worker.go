package alerts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// stepInterval is how often a worker decides. It also limits the writes to its record, however fast health changes.
	stepInterval = time.Second
	// maxGroupInterval is the least time between two messages, unless fireAfter is shorter. What happens in between is
	// sent together.
	maxGroupInterval = 30 * time.Second
	// maxSettleTime is how long a new leader fires nothing, unless fireAfter is shorter. After a restart, the store may
	// be outdated until the nodes have reported.
	maxSettleTime = 15 * time.Second
	// repeatInterval is the time between heartbeats, and between the repeats that Alertmanager needs.
	repeatInterval = time.Minute
	// maxQuietFailures is how many attempts in a row may fail before health shows it. They take 15 seconds.
	maxQuietFailures = 4
)

var retryBackoff = backoff.Exponential{First: time.Second, Max: time.Minute}

// worker decides and delivers the alerts of one receiver.
type worker struct {
	*Service
	name    string
	records recordStore
	// problems returns the current problems. ok is false if they are not known.
	problems func(ctx context.Context, r route) (problems []*problem, ok bool)
	confirm  func(ctx context.Context) error // returns nil if this server may send now
	isLocal  bool                            // it only watches the quorum; the leader checks the address

	began     time.Time
	nextStep  time.Time
	goneSince map[string]time.Time // see progress
	sentAt    time.Time            // of the last delivery
	retryAt   time.Time
	failures  int   // in a row
	failure   error // the last of them
}

func (s *Service) newLeaderWorker(name string) *worker {
	var (
		seen     *health.Checks
		seenBy   route
		problems []*problem
	)
	current := func(_ context.Context, r route) ([]*problem, bool) {
		if checks := s.Checks(); checks != seen || !r.covers(seenBy.Namespaces) || !seenBy.covers(r.Namespaces) {
			seen, seenBy = checks, r
			problems = problemsOf(checks, r.filter(checks))
		}
		return problems, true
	}
	return &worker{
		Service:  s,
		name:     name,
		records:  storedRecord{s.Store, name},
		problems: current,
		confirm:  s.Servers.ConfirmLeadership,
		began:    time.Now(),
	}
}

// run takes one step. After an error, the next step is the retry.
func (w *worker) run(ctx context.Context) (again time.Duration, err error) {
	view := w.Store.View()
	if r, ok := w.route(view, w.name); ok {
		err := w.step(ctx, view, r)
		if err != nil && ctx.Err() == nil {
			w.Log.Debug("cannot advance alerts; retrying", "receiver", w.name, "err", err)
		}
		if !w.isLocal {
			w.Watchdog.Report(health.Delivering(r.part()), cmp.Or(err, w.failure))
		}
	}
	w.nextStep = time.Now().Add(stepInterval)
	return stepInterval, nil
}

// step decides and delivers what is due.
func (w *worker) step(ctx context.Context, view state.Reader, r route) error {
	if r.Type != receiver.TypeHeartbeat {
		if err := w.advance(ctx, view, r); err != nil {
			return err
		}
	}
	if time.Now().Before(w.retryAt) || w.isLocal && isEmpty(w.records.load()) {
		return nil
	}
	target, err := w.target(view, r)
	switch record := w.records.load(); {
	case err != nil:
		return w.fail(ctx, err)
	case w.isDue(view, r, record):
		return w.deliver(ctx, view, target)
	case len(record.Queue) == 0 && !repeats(r, record): // the address was the only problem
		return w.succeed(ctx, record)
	}
	return nil
}

// advance records what decide says.
func (w *worker) advance(ctx context.Context, view state.Reader, r route) error {
	problems, ok := w.problems(ctx, r)
	if !ok {
		w.goneSince = nil
		return nil
	}
	record := w.records.load()
	if !r.covers(record.Namespaces) { // the record has alerts that this receiver may no longer see
		record = object.AlertRecordSpec{}
	}
	record.Namespaces = r.Namespaces
	_, hasAdopted := w.adopted.Load(w.name)
	if !hasAdopted && !w.isLocal {
		record.Firing = slices.Concat(record.Firing, w.adoptedAlerts(view, r, record))
	}
	spec := settings(view)
	rules := rules{severities: r.Severities, silences: spec.Silences}
	rules.fireAfter, rules.resolveAfter = spec.Delays()
	rules.mayChangeCause = tables.Level(view) >= object.ReplacedWarningLevel
	rules.notBefore = w.began.Add(min(rules.fireAfter, maxSettleTime))
	// An alert that waited in the queue for the next message could be untrue when it arrives.
	if next := w.nextMessageAt(view); next.After(rules.notBefore) {
		rules.notBefore = next
	}
	next := decide(progress{record, w.goneSince}, problems, rules, time.Now())
	w.goneSince = next.goneSince
	if err := w.save(ctx, next.record); err != nil || w.isLocal {
		return err
	}
	w.adopted.Store(w.name, nil)
	return nil
}

// save writes a record if it has changed.
func (w *worker) save(ctx context.Context, record object.AlertRecordSpec) error {
	stored := w.records.load()
	if isEmpty(stored) && isEmpty(record) || equality.Semantic.DeepEqual(stored, record) {
		return nil
	}
	return w.records.save(ctx, record)
}

// repeats reports whether a receiver needs messages although nothing changes.
func repeats(r route, record object.AlertRecordSpec) bool {
	return r.Type == receiver.TypeHeartbeat || r.Type == object.ReceiverAlertmanager && len(record.Firing) > 0
}

// nextMessageAt returns the earliest time at which the receiver is told of further changes.
func (w *worker) nextMessageAt(view state.Reader) time.Time {
	fireAfter, _ := settings(view).Delays()
	return w.sentAt.Add(min(fireAfter, maxGroupInterval))
}

func (w *worker) isDue(view state.Reader, r route, record object.AlertRecordSpec) bool {
	return len(record.Queue) > 0 && !time.Now().Before(w.nextMessageAt(view)) ||
		repeats(r, record) && time.Since(w.sentAt) >= repeatInterval
}

// deliver sends the next message, and records the result.
func (w *worker) deliver(ctx context.Context, view state.Reader, target receiver.Target) error {
	if err := w.deliveries.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.deliveries.Release(1)
	if err := w.confirm(ctx); err != nil {
		return err
	}
	record := w.records.load()
	// Alertmanager ignores repeats, and must get the newest state. All others get the same message in each attempt.
	if record.Sending == 0 || target.Type == object.ReceiverAlertmanager {
		record.Sending = len(record.Queue)
	}
	if err := w.save(ctx, record); err != nil {
		return err
	}
	m := w.message(view, record)
	if err := w.sendOnce(ctx, target, m); err != nil {
		return w.fail(ctx, err)
	}
	w.sentAt = time.Now()
	return w.succeed(ctx, acknowledge(record, len(m.Changes), m.Dropped))
}

func (w *worker) message(view state.Reader, record object.AlertRecordSpec) receiver.Message {
	m := newMessage(view, record.Queue[:record.Sending])
	if record.Sending == len(record.Queue) {
		m.Dropped = record.Dropped
	}
	for _, f := range record.Firing {
		m.Firing = append(m.Firing, f.Alert)
	}
	return m
}

func newMessage(view state.Reader, changes []object.Alert) receiver.Message {
	return receiver.Message{
		Cluster: clusterName(view),
		UIURL:   hosts.UIURL(view),
		Changes: changes,
		Now:     time.Now(),
	}
}

// sendOnce sends a message, unless this server has already delivered the same changes.
func (w *worker) sendOnce(ctx context.Context, target receiver.Target, m receiver.Message) error {
	if last, _ := w.delivered.Load(w.name); len(m.Changes) > 0 && last == m.ID() {
		return nil
	}
	if err := target.Send(ctx, m); err != nil {
		return err
	}
	w.attempts.WithLabelValues(w.name, "success").Inc()
	if len(m.Changes) > 0 {
		if !w.isLocal { // the quorum alert must not displace the message that the lost quorum left unrecorded
			w.delivered.Store(w.name, m.ID())
		}
		w.Log.Info("alerts sent", "receiver", w.name, "changes", len(m.Changes))
	}
	return nil
}

// succeed saves a record without its error.
func (w *worker) succeed(ctx context.Context, record object.AlertRecordSpec) error {
	w.failures, w.failure = 0, nil
	record.Error, record.FailingSince = "", nil
	return w.save(ctx, record)
}

// fail schedules the next attempt, and records an error that persists.
func (w *worker) fail(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	w.attempts.WithLabelValues(w.name, "failure").Inc()
	w.failures++
	w.failure = cause
	delay := retryBackoff.Delay(w.failures)
	if e, ok := errors.AsType[*receiver.Error](cause); ok {
		delay = max(delay, e.RetryAfter)
	}
	w.retryAt = time.Now().Add(delay)
	record := w.records.load()
	if w.failures <= maxQuietFailures || record.Error == cause.Error() {
		return nil
	}
	w.Log.Warn("cannot deliver alerts; retrying", "receiver", w.name, "err", cause)
	record.Error = cause.Error()
	if record.FailingSince == nil {
		record.FailingSince = new(storedTime(time.Now()))
	}
	return w.save(ctx, record)
}
