// Package externalsecret fetches the values of ExternalSecrets, and keeps their Secrets. Only the leader runs it. The
// schedule is in each ExternalSecret's status, so it survives a change of leader. A failure never changes a Secret.
// Package secretstore makes the requests. Start at Operator; dueAt decides when to refresh.
package externalsecret

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// perStore limits the concurrent refreshes of one store.
	perStore = 4
	// maxRenders limits the child processes that render templates.
	maxRenders = 2
	// refreshTimeout limits one refresh with all its requests.
	refreshTimeout = 2 * time.Minute
)

// Config configures the Operator.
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
	renders *semaphore.Weighted

	mu       sync.Mutex
	sessions map[string]*secretstore.Session // by task.storeVersion; guarded by mu
}

// Operator returns the controller of ExternalSecrets.
func Operator(store *state.Store, cfg Config, log *slog.Logger) engine.Operator {
	m := &manager{
		Config:   cfg,
		store:    store,
		log:      log,
		renders:  semaphore.NewWeighted(maxRenders),
		sessions: map[string]*secretstore.Session{},
	}
	return engine.Operator{Name: "externalsecret", Triggers: triggers(), Next: m.next, PerGroup: perStore}
}

func (m *manager) next(r state.Reader, key state.Key, _ time.Time) engine.Task {
	e, ok := state.Get[*esapi.ExternalSecret](r, key)
	if !ok {
		return engine.Task{}
	}
	t := taskOf(r, e)
	due, scheduled := t.dueAt()
	if !scheduled {
		return engine.Task{}
	}
	return engine.Task{At: due, Group: storeKey(e), Do: func(ctx context.Context) (time.Duration, error) {
		return time.Second, m.refresh(ctx, t) // it may finish without a write, which would trigger the key
	}}
}

// session returns the login that all tasks with the same store and credentials share.
func (m *manager) session(t *task) *secretstore.Session {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sessions[t.storeVersion] == nil { // a new session may replace another one
		view, used := m.store.View(), map[string]bool{}
		for e := range state.List[*esapi.ExternalSecret](view, "") {
			used[taskOf(view, e).storeVersion] = true
		}
		maps.DeleteFunc(m.sessions, func(version string, _ *secretstore.Session) bool { return !used[version] })
		m.sessions[t.storeVersion] = &secretstore.Session{}
	}
	return m.sessions[t.storeVersion]
}

// refresh fetches and records the values of an ExternalSecret. It returns an error only if the write fails.
func (m *manager) refresh(ctx context.Context, t *task) error {
	result, settled := t.withoutFetch()
	if !settled {
		fetchCtx, cancel := context.WithTimeoutCause(ctx, refreshTimeout, errRefreshTimeout)
		result = m.fetch(fetchCtx, t)
		cancel()
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := m.store.Mutate(ctx, func(tx *state.Txn) {
		if current := t.reload(tx); current != nil {
			current.record(tx, result, time.Now())
		}
	})
	if err == nil && result.err != nil && result.err.Error() != t.Ready().Message {
		key := state.KeyOf(t.ExternalSecret).String()
		m.log.Warn("cannot refresh an ExternalSecret", "externalSecret", key, "err", result.err)
	}
	return err
}
