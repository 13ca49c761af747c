// Package externalsecret fetches the values of ExternalSecrets, and keeps their Secrets. Only the leader runs it. The
// schedule is in each ExternalSecret's status, so it survives a change of leader. A failure never changes a Secret.
// Package secretstore makes the requests. Start at Run; dueAt decides when to refresh.
package externalsecret

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// perStore limits the concurrent refreshes of one store. Stores share no limit, so a slow one delays no other.
	perStore = 4
	// maxRenders limits the child processes that render templates.
	maxRenders = 2
	// refreshTimeout limits one refresh with all its requests.
	refreshTimeout = 2 * time.Minute
	// writeRetry is the delay after a result that could not be stored.
	writeRetry = 5 * time.Second
	// maxSleep bounds how long a change of the system clock goes unnoticed.
	maxSleep = time.Minute
	// Any change in the cluster's state causes a scan of all ExternalSecrets. A pause after each scan keeps the CPU use
	// low.
	scanPause          = 100 * time.Millisecond
	scanPausePerObject = 200 * time.Microsecond
)

// Config configures Run.
type Config struct {
	Render      gotemplate.Func
	AccountKeys func() serviceaccount.Keys // signs the tokens for Vault's Kubernetes login
	// Hosts limits all stores. If it is empty and Restricted is set, webhooks may use only the cluster's Services.
	Hosts      netguard.Hosts
	Restricted bool

	Dial secretstore.DialFunc // replaces the network in tests
}

type manager struct {
	Config
	store   *state.Store
	log     *slog.Logger
	renders chan struct{} // holds a token for each child process

	// Only Run's goroutine uses these.
	queues   map[state.Key]chan struct{}     // by store: holds a token for each running refresh
	sessions map[string]*secretstore.Session // by task.storeVersion

	mu      sync.Mutex
	running map[state.Key]bool // the ExternalSecrets that are queued or being refreshed; guarded by mu
}

// Run refreshes ExternalSecrets until ctx is done.
func Run(ctx context.Context, store *state.Store, cfg Config, log *slog.Logger) error {
	m := &manager{
		Config:   cfg,
		store:    store,
		log:      log,
		renders:  make(chan struct{}, maxRenders),
		queues:   map[state.Key]chan struct{}{},
		sessions: map[string]*secretstore.Session{},
		running:  map[state.Key]bool{},
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	for ctx.Err() == nil {
		view, wait := m.scan(ctx, &workers)
		count := state.Len[*object.ExternalSecret](view)
		pause := min(wait, scanPause+time.Duration(count)*scanPausePerObject)
		backoff.Sleep(ctx, pause)
		// An error means that ctx is done.
		_ = m.store.AwaitFor(ctx, wait-pause, func(r state.Reader) bool {
			return count+state.Len[*object.ExternalSecret](r) > 0 && m.store.View().Version != view.Version
		})
	}
	return context.Cause(ctx)
}

// scan starts the refreshes that are due. It returns the snapshot that it has read, and the time until the next scan.
func (m *manager) scan(ctx context.Context, workers *sync.WaitGroup) (view *state.Snapshot, wait time.Duration) {
	m.mu.Lock()
	running := maps.Clone(m.running) // before the snapshot, so that the snapshot includes every finished refresh
	m.mu.Unlock()
	view, wait = m.store.View(), maxSleep
	stores, versions := map[state.Key]bool{}, map[string]bool{}
	for e := range state.List[*object.ExternalSecret](view, "") {
		t := taskOf(view, e)
		stores[storeKey(e)], versions[t.storeVersion] = true, true
		due, scheduled := t.dueAt()
		switch remaining := time.Until(due); {
		case running[state.KeyOf(e)]:
			wait = min(wait, time.Second) // it may finish without a write
		case !scheduled:
		case remaining > 0:
			wait = min(wait, remaining)
		default:
			m.start(ctx, workers, t)
			wait = min(wait, time.Second)
		}
	}
	maps.DeleteFunc(m.queues, func(key state.Key, _ chan struct{}) bool { return !stores[key] })
	maps.DeleteFunc(m.sessions, func(version string, _ *secretstore.Session) bool { return !versions[version] })
	return view, wait
}

// start queues a refresh behind the others of its store.
func (m *manager) start(ctx context.Context, workers *sync.WaitGroup, t *task) {
	if m.queues[storeKey(t.ExternalSecret)] == nil {
		m.queues[storeKey(t.ExternalSecret)] = make(chan struct{}, perStore)
	}
	if m.sessions[t.storeVersion] == nil {
		m.sessions[t.storeVersion] = &secretstore.Session{}
	}
	key, queue := state.KeyOf(t.ExternalSecret), m.queues[storeKey(t.ExternalSecret)]
	t.session = m.sessions[t.storeVersion]
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running[key] = true
	workers.Go(func() {
		err := withToken(ctx, queue, func() error { return m.refresh(ctx, t) })
		if err != nil && ctx.Err() == nil {
			m.log.Warn("cannot store the result of a refresh", "externalSecret", key.String(), "err", err)
			backoff.Sleep(ctx, writeRetry)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.running, key)
	})
}

// withToken calls do once a slot in tokens is free.
func withToken(ctx context.Context, tokens chan struct{}, do func() error) error {
	select {
	case tokens <- struct{}{}:
		defer func() { <-tokens }()
		return do()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// refresh fetches and records the values of an ExternalSecret. It returns an error only if the write fails.
func (m *manager) refresh(ctx context.Context, t *task) error {
	if t.reload(m.store.View()) == nil { // it changed while queued; the next scan starts it again
		return nil
	}
	result, settled := t.withoutFetch()
	if !settled {
		fetchCtx, cancel := context.WithTimeoutCause(ctx, refreshTimeout, errRefreshTimeout)
		result = m.fetch(fetchCtx, t)
		cancel()
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	_, err := m.store.Update(ctx, func(tx *state.Txn) error {
		if current := t.reload(tx); current != nil {
			current.record(tx, result, time.Now())
		}
		return nil
	})
	if err == nil && result.err != nil && result.err.Error() != t.Ready().Message {
		key := state.KeyOf(t.ExternalSecret).String()
		m.log.Warn("cannot refresh an ExternalSecret", "externalSecret", key, "err", result.err)
	}
	return err
}
