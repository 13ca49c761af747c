// Package issuer issues and renews the certificates that cert-manager's kinds declare, and keeps their Secrets. Only
// the leader runs it. The schedule is in the statuses, so it survives a change of leader. A failure never changes a
// Secret. Start at Run; task.dueAt decides when to issue.
package issuer

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// perIssuer limits the concurrent work of one issuer. Issuers share no limit, so a slow CA delays no other.
	perIssuer = 4
	// writeRetry is the delay after a result that could not be stored.
	writeRetry = 5 * time.Second
	// maxSleep bounds how long a change of the system clock goes unnoticed.
	maxSleep = time.Minute
	// Any change in the cluster's state causes a scan. A pause after each scan keeps the CPU use low.
	scanPause          = 100 * time.Millisecond
	scanPausePerObject = time.Millisecond
)

// Config configures Run.
type Config struct {
	Keys *clusterkey.Ring
	DNS  DNS // nil if DNS-01 is not available
	// Hosts lists the internal hosts that Issuers may use. If Restricted is set, it limits ClusterIssuers too.
	Hosts      netguard.Hosts
	Restricted bool
}

type manager struct {
	Config
	store   *state.Store
	log     *slog.Logger
	workers sync.WaitGroup

	mu      sync.Mutex
	running map[job]state.Key // the issuer of each job in progress; guarded by mu
}

// job identifies the work on one Certificate or issuer.
type job struct {
	kind string
	key  state.Key
}

// Run issues certificates until ctx is done.
func Run(ctx context.Context, store *state.Store, cfg Config, log *slog.Logger) error {
	m := &manager{Config: cfg, store: store, log: log, running: map[job]state.Key{}}
	defer m.workers.Wait()
	for ctx.Err() == nil {
		view, wait := m.scan(ctx)
		pause := min(wait, scanPause+time.Duration(count(view))*scanPausePerObject)
		backoff.Sleep(ctx, pause)
		// An error means that ctx is done.
		_ = store.AwaitFor(ctx, wait-pause, func(r state.Reader) bool {
			return count(r) > 0 && store.View().Version != view.Version
		})
	}
	return context.Cause(ctx)
}

func count(r state.Reader) int {
	return state.Len[*object.ManagedCertificate](r) + state.Len[*object.Issuer](r) + state.Len[*object.ClusterIssuer](r)
}

// scan starts the jobs that are due. It returns the snapshot that it has read, and the time until the next scan.
func (m *manager) scan(ctx context.Context) (view *state.Snapshot, wait time.Duration) {
	m.mu.Lock()
	running := maps.Clone(m.running) // before the snapshot, so that the snapshot includes every finished job
	m.mu.Unlock()
	view, wait, now := m.store.View(), maxSleep, time.Now()
	load := map[state.Key]int{}
	for _, issuer := range running {
		load[issuer]++
	}
	consider := func(j job, issuer state.Key, due time.Time, work func() error) {
		if due.After(now) {
			wait = min(wait, due.Sub(now))
			return
		}
		wait = min(wait, time.Second) // a job may finish without a write
		if _, isRunning := running[j]; !isRunning && load[issuer] < perIssuer {
			load[issuer]++
			m.start(ctx, j, issuer, work)
		}
	}
	for _, kind := range []object.Kind{object.KindFor[*object.Issuer](), object.KindFor[*object.ClusterIssuer]()} {
		for obj := range state.ListKind(view, kind, "") {
			s, key := signerOf(view, object.AsIssuer(obj)), state.KeyOf(obj)
			consider(job{kind.Kind, key}, key, s.dueAt(now), func() error { return m.syncIssuer(ctx, s) })
		}
	}
	for c := range state.List[*object.ManagedCertificate](view, "") {
		t, j := taskOf(view, c, now), job{object.CertificateKind, state.KeyOf(c)}
		if due := t.dueAt(); due.After(now) && t.needsRefresh() {
			consider(j, state.Key{}, now, func() error { return m.update(ctx, t, (*task).refresh) })
		} else {
			issuer := state.Key{Namespace: c.IssuerNamespace(), Name: c.Spec.IssuerRef.Name}
			consider(j, issuer, due, func() error { return m.issue(ctx, t) })
		}
	}
	return view, wait
}

func (m *manager) start(ctx context.Context, j job, issuer state.Key, work func() error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running[j] = issuer
	m.workers.Go(func() {
		if err := work(); err != nil && ctx.Err() == nil {
			m.log.Warn("cannot store the state of a certificate", "kind", j.kind, "name", j.key.String(), "err", err)
			backoff.Sleep(ctx, writeRetry)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.running, j)
	})
}

// update calls write with the current state of a task, unless its Certificate is gone or requests something else.
func (m *manager) update(ctx context.Context, t *task, write func(*task, *state.Txn)) error {
	_, err := m.store.Update(ctx, func(tx *state.Txn) error {
		if c, ok := state.Get[*object.ManagedCertificate](tx, state.KeyOf(t)); ok {
			if current := taskOf(tx, c, time.Now()); current.request == t.request && current.inert == t.inert {
				write(current, tx)
			}
		}
		return nil
	})
	return err
}

// issue makes one attempt to issue a certificate, and records the result. It returns an error only if a write fails.
func (m *manager) issue(ctx context.Context, t *task) error {
	isACME := t.signer.Spec.ACME != nil
	key, failure := m.keyFor(t)
	if failure == nil && isACME {
		failure = checkHosts(m.store.View(), t)
	}
	if failure != nil {
		return m.update(ctx, t, func(t *task, tx *state.Txn) { t.recordRefusal(tx, failure.Error()) })
	}
	if err := m.update(ctx, t, (*task).recordAttempt); err != nil {
		return err
	}
	var result outcome
	if isACME {
		result = m.order(ctx, t, key)
	} else {
		result = t.sign(key)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx) // the next leader retries after the backoff
	}
	if name := state.KeyOf(t).String(); result.Message == "" {
		m.log.Info("certificate issued", "certificate", name)
	} else {
		m.log.Warn("certificate not issued", "certificate", name, "reason", result.Message)
	}
	return m.update(ctx, t, func(t *task, tx *state.Txn) { t.record(tx, key, result) })
}

// setIssuerStatus writes the status of an issuer, if the issuer is unchanged.
func setIssuerStatus(tx *state.Txn, issuer *object.Issuer, status object.IssuerStatus) {
	stored := tables.GetIssuer(tx, state.KeyOf(issuer))
	if stored == nil || !equality.Semantic.DeepEqual(object.AsIssuer(stored).Spec, issuer.Spec) {
		return
	}
	stored = stored.DeepCopyObject().(object.Object)
	object.AsIssuer(stored).Status = status
	tx.SetStatus(stored)
}
