package health

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/cluster/records"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// After each round of checks, Run pauses for pauseFactor times as long as the round took, within these limits. A round
// reads all Pods of the workloads that are rolling out.
const (
	pauseFactor = 20
	minPause    = 100 * time.Millisecond
	maxPause    = 3 * time.Second
)

// Monitor keeps the Checks of a store current. Every server has one. Safe for concurrent use.
type Monitor struct {
	// Watchdog holds the successes of this server's work as the leader. Its checks are passed to Observe.
	Watchdog Watchdog

	store *state.Store

	mu       sync.Mutex
	feeds    []feed // nil until the first round
	version  state.Version
	buffer   []state.Change[object.Object]
	subjects subjects
	observed map[string][]Check // by source
	silenced sets.Set[string]   // the namespaces with NoAlerts
	current  *Checks
	changed  chan struct{} // closed when current is replaced
	pauseEnd time.Time     // see pauseFactor
}

type feed struct {
	kind object.Kind
	*state.Feed[object.Object]
}

// NewMonitor returns a Monitor for a store.
func NewMonitor(store *state.Store) *Monitor {
	const bufferSize = 256
	return &Monitor{
		store:    store,
		buffer:   make([]state.Change[object.Object], bufferSize),
		subjects: newSubjects(),
		observed: map[string][]Check{},
		current:  NewChecks("", time.Now().Truncate(time.Second).UTC()),
		changed:  make(chan struct{}),
	}
}

// Run follows the store until ctx is done.
func (m *Monitor) Run(ctx context.Context) error {
	for {
		m.mu.Lock()
		m.updateUnlessPaused()
		version, due := m.version, m.subjects.nextDue
		pause := max(time.Until(m.pauseEnd), minPause)
		m.mu.Unlock()
		if !backoff.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
		m.awaitChange(ctx, version, due)
	}
}

// awaitChange returns once the store is past a version, at the time due unless that is zero, or when ctx is done.
func (m *Monitor) awaitChange(ctx context.Context, version state.Version, due time.Time) {
	if !due.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, due)
		defer cancel()
	}
	_, _ = m.store.Wait(ctx, version+1) // the only error is that ctx is done
}

// Current returns the Checks of the store's newest snapshot. It returns the same pointer until a check changes.
// It is cheap if little has changed, and works without Run.
func (m *Monitor) Current() *Checks {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.update()
	return m.current
}

// Recent is like Current, but may be up to maxPause old after a slow round. Use it in loops that run all the time.
func (m *Monitor) Recent() *Checks {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.updateUnlessPaused()
	return m.current
}

func (m *Monitor) updateUnlessPaused() {
	if !time.Now().Before(m.pauseEnd) {
		m.update()
	}
}

// Changed returns a channel that is closed once Current returns something else than seen. It needs Run.
func (m *Monitor) Changed(seen *Checks) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if seen == m.current {
		return m.changed
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

// Observe replaces the checks of one source of facts that the store does not hold. A check keeps its Since for as long
// as its state stays the same.
func (m *Monitor) Observe(source string, checks []Check) {
	m.mu.Lock()
	defer m.mu.Unlock()
	previous := map[Ref]*Check{}
	for i, check := range m.observed[source] {
		previous[check.Subject] = &m.observed[source][i]
	}
	var stamped []Check
	for _, check := range checks {
		if c := stamp(check, previous[check.Subject], time.Now()); c != nil {
			stamped = append(stamped, *c)
		}
	}
	if !reflect.DeepEqual(stamped, m.observed[source]) {
		m.observed[source] = stamped
		m.publish(m.current.cluster)
	}
}

// Observed returns the checks of a source, as last passed to Observe. The caller must not modify their Steps.
func (m *Monitor) Observed(source string) []Check {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.observed[source])
}

// Sources returns the names of all sources that have been observed.
func (m *Monitor) Sources() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.observed))
}

// update repeats the checks that are affected by the store's changes, or due. The caller holds m.mu.
func (m *Monitor) update() {
	// The feeds get their changes a moment after the snapshot is visible. Wait returns once they have them.
	view, _ := m.store.Wait(context.Background(), m.store.View().Version)
	now := time.Now()
	if m.feeds != nil && view.Version == m.version && !m.subjects.isDue(now) {
		return
	}
	changes := newChangeSet(view)
	if !m.readFeeds(changes) {
		m.openFeeds(view.Version)
		changes.addAll()
		m.subjects.addKnown(changes)
	}
	m.version = view.Version
	view = m.store.View() // the feeds may have had newer changes
	changed := m.subjects.check(view, changes, now)
	name := ""
	if cluster := tables.Cluster(view); cluster != nil {
		name = cluster.Name
	}
	m.silenced = tables.SilencedNamespaces(view)
	if changed || name != m.current.cluster || !m.silenced.Equal(m.current.silenced) {
		m.publish(name)
	}
	m.pauseEnd = time.Now().Add(min(pauseFactor*time.Since(now), maxPause))
}

// readFeeds adds the changes since the last call. It reports false if some are no longer known.
func (m *Monitor) readFeeds(changes *changeSet) bool {
	defer clear(m.buffer)
	for _, f := range m.feeds {
		for n := len(m.buffer); n == len(m.buffer); {
			var err error
			if n, err = f.Poll(m.buffer); err != nil {
				return false
			}
			for _, change := range m.buffer[:n] {
				changes.add(f.kind, change)
			}
		}
	}
	return m.feeds != nil
}

func (m *Monitor) openFeeds(after state.Version) {
	m.feeds = nil
	more := slices.AppendSeq(slices.Concat(routeKinds, otherKinds), maps.Keys(records.All))
	for _, kind := range checkedKinds(m.store.View(), more...) {
		m.feeds = append(m.feeds, feed{kind, state.ChangesOf(m.store, kind, after)})
	}
}

// publish replaces the current Checks. If a subject has several checks, the worst counts. The caller holds m.mu.
func (m *Monitor) publish(cluster string) {
	previous := m.current
	next := &Checks{
		cluster:   cluster,
		checks:    maps.Clone(m.subjects.checks),
		recovered: maps.Clone(previous.recovered),
		began:     previous.began,
		silenced:  m.silenced,
	}
	for _, source := range slices.Sorted(maps.Keys(m.observed)) {
		for i := range m.observed[source] {
			check := &m.observed[source][i]
			if other := next.checks[check.Subject]; other == nil || isWorse(check, other) {
				next.checks[check.Subject] = check
			}
		}
	}
	now := time.Now().Truncate(time.Second).UTC()
	for subject, check := range previous.checks {
		if check.State.IsFailing() && !next.StateOf(subject).IsFailing() && !previous.silenced.Has(subject.Namespace) {
			next.recovered[Ref{Kind: subject.Kind, Namespace: subject.Namespace}] = now
		}
	}
	m.current = next
	close(m.changed)
	m.changed = make(chan struct{})
}

func isWorse(a, b *Check) bool {
	isForecast := b.Reason == reasonCredentialExpiring || b.Reason == ReasonRepositoryNearlyFull
	isMoreUrgent := b.Advisory && !a.Advisory || isForecast && a.Reason == reasonOverdue
	return a.State.Compare(b.State) > 0 || a.State == b.State && isMoreUrgent
}
