// Package issuer issues and renews certificates. There are two kinds: those that cert-manager's kinds declare (task),
// and those that spec.certificates implies for hosts without a Secret (implied). They differ in their schedules and
// statuses, and share accounts, orders and renewal information. Only the leader runs this package. Each attempt is
// recorded before it begins, so a change of leader cannot cause a request loop. A failure never changes a Secret.
// Start at Operators.
package issuer

import (
	"context"
	"crypto/x509"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// perIssuer limits the concurrent work of one issuer.
const perIssuer = 4

// Config configures Operators.
type Config struct {
	Keys *clusterkey.Ring
	DNS  DNS // nil if DNS-01 is not available
	// Hosts lists the internal hosts that Issuers may use. If Restricted is set, it limits ClusterIssuers too.
	Hosts      netguard.Hosts
	Restricted bool
	// CANetwork returns the rule for connections to the CAs of spec.certificates. If it is nil, these are not used.
	CANetwork func(*object.CertificatesSpec) netguard.Rule

	ca     authority                                                // replaces the CAs in tests
	lookup func(ctx context.Context, host string) ([]string, error) // replaces DNS in tests
}

// authority is what acme.Client implements.
type authority interface {
	Register(ctx context.Context, account *object.CertificateAccount, binding *acme.Binding) (url string, err error)
	Issue(ctx context.Context, order acme.Order, solver acme.Solver) ([]*x509.Certificate, error)
	RenewalInfo(ctx context.Context, directory string, chain []byte) (acme.RenewalInfo, error)
}

type manager struct {
	Config
	store       *state.Store
	log         *slog.Logger
	registering *semaphore.Weighted // lets implied certificates register one account at a time
	hints       sync.Map            // a renewalHint for the key of each Secret
}

// Operators returns the controllers of issuers and of both kinds of certificates.
func Operators(store *state.Store, cfg Config, log *slog.Logger) []engine.Operator {
	m := &manager{Config: cfg, store: store, log: log, registering: semaphore.NewWeighted(1)}
	operators := []engine.Operator{
		{Name: "issuer", Triggers: issuerTriggers(), Next: m.nextForIssuer},
		{Name: "declared certificate", Triggers: declaredTriggers(), Next: m.nextForDeclared, PerGroup: perIssuer},
	}
	if cfg.CANetwork == nil {
		return operators
	}
	return append(operators, engine.Operator{
		Name:     "implied certificate",
		Triggers: impliedTriggers(),
		Next:     m.nextForImplied,
		PerGroup: perIssuer,
		Recheck:  time.Hour,
	})
}

// newTask returns a Task for work that ends with a write, which triggers its key. The key is also checked after a
// second, because a write that changes nothing is skipped.
func newTask(at time.Time, issuer state.Key, work func(context.Context) error) engine.Task {
	return engine.Task{At: at, Group: issuer, Do: func(ctx context.Context) (time.Duration, error) {
		return time.Second, work(ctx)
	}}
}

func (m *manager) nextForIssuer(r state.Reader, key state.Key, now time.Time) engine.Task {
	issuer := certapi.AsIssuer(tables.GetIssuer(r, key))
	if issuer == nil {
		return engine.Task{}
	}
	s := signerOf(r, issuer)
	return newTask(s.dueAt(now), key, func(ctx context.Context) error { return m.syncIssuer(ctx, s) })
}

func (m *manager) nextForDeclared(r state.Reader, key state.Key, now time.Time) engine.Task {
	c, ok := state.Get[*certapi.ManagedCertificate](r, key)
	if !ok {
		return engine.Task{}
	}
	t := m.taskOf(r, c, now)
	due := t.dueAt()
	if due.After(now) && t.needsRefresh() { // this does not wait for the issuer
		return newTask(now, state.Key{}, func(ctx context.Context) error { return m.update(ctx, t, (*task).refresh) })
	}
	issue := newTask(due, issuerKey(c), func(ctx context.Context) error { return m.issue(ctx, t) })
	if !t.followsCA() || now.After(t.leaf.NotAfter) {
		return issue
	}
	return m.pollBefore(issue, t.signer, t.hint, now)
}

func (m *manager) nextForImplied(r state.Reader, key state.Key, now time.Time) engine.Task {
	c, ok := state.Get[*object.Certificate](r, key)
	if !ok {
		m.hints.Delete(key) // the Secret of a declared certificate has such an object too
		return engine.Task{}
	}
	t := m.impliedOf(r, c)
	if !t.isWanted() {
		return engine.Task{}
	}
	issue := engine.Task{At: t.dueAt(), Do: func(ctx context.Context) (time.Duration, error) {
		return m.syncImplied(ctx, t)
	}}
	if !t.isIssued() || now.After(t.Status.NotAfter.Time) {
		return issue
	}
	return m.pollBefore(issue, t.signerAt(t.settings.Authority), t.hint, now)
}

// update calls write with the current state of a task, unless its Certificate is gone or requests something else.
func (m *manager) update(ctx context.Context, t *task, write func(*task, *state.Txn)) error {
	return m.store.Mutate(ctx, func(tx *state.Txn) {
		if c, ok := state.Get[*certapi.ManagedCertificate](tx, state.KeyOf(t)); ok {
			if current := m.taskOf(tx, c, time.Now()); current.request == t.request && current.inert == t.inert {
				write(current, tx)
			}
		}
	})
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
		result = m.orderDeclared(ctx, t, key)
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
func setIssuerStatus(tx *state.Txn, issuer *certapi.Issuer, status certapi.IssuerStatus) {
	stored := tables.GetIssuer(tx, state.KeyOf(issuer))
	if stored == nil || !equality.Semantic.DeepEqual(certapi.AsIssuer(stored).Spec, issuer.Spec) {
		return
	}
	stored = stored.DeepCopyObject().(object.Object)
	certapi.AsIssuer(stored).Status = status
	tx.SetStatus(stored)
}
