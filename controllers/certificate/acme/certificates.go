// Package acme obtains and renews certificates by ACME (RFC 8555) for the hosts that package controllers/certificate
// lists. Only the leader runs it. Each step is recorded in the store both before and after it runs, so restarts and
// leader changes cannot cause a request loop. The pure methods of task decide what to do next. Start at Run.
package acme

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// maxConcurrentOrders is how many certificates are requested concurrently.
	maxConcurrentOrders = 4
	// resyncInterval is how often hosts without a certificate are looked up in DNS. It is also the retry delay after a
	// step that could not be stored.
	resyncInterval = time.Minute
	// maxSleep is the longest sleep. The limit ensures that a correction of the clock is noticed.
	maxSleep = time.Hour
)

// Config configures Run.
type Config struct {
	Store *state.Store
	Log   *slog.Logger
	// CA is the CA that signs certificates. If it is nil, ACME is used.
	CA CA
	// Network returns the rule for connections to the CAs. It must be set if CA is nil.
	Network func(*object.CertificatesSpec) netguard.Rule
	// Lookup resolves a host, like net.Resolver.LookupHost. If it is nil, this host's resolver is used.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Port is the port on which routers serve challenges. 0 means 80.
	Port int
}

// CA signs certificates.
type CA interface {
	// Register creates an account, or updates its contact, and returns the account's URL.
	Register(ctx context.Context, account *object.CertificateAccount) (url string, err error)
	// Sign returns a certificate for the order's hosts. It calls publish before the CA validates them.
	Sign(ctx context.Context, order Order, publish Publish) (*IssuedCertificate, error)
	// RenewalInfo returns the CA's suggested renewal window for a certificate that it issued. directory is the CA's
	// directory URL. Even with an error, the result may have a RetryAfter.
	RenewalInfo(ctx context.Context, directory string, chain []byte) (RenewalInfo, error)
}

// Publish makes all routers serve the given challenge responses, which are keyed by token.
type Publish func(ctx context.Context, responses map[string]string) error

// Order is a request for a certificate.
type Order struct {
	Account *object.CertificateAccount
	Hosts   []string
	// Replaces is the previous certificate from the same CA, or nil.
	Replaces []byte
}

// IssuedCertificate holds a certificate in the format of a kubernetes.io/tls Secret, and its validity period.
type IssuedCertificate struct {
	Chain, Key          []byte
	NotBefore, NotAfter time.Time
}

// manager gets and renews the certificates of a cluster.
type manager struct {
	Config
	lastSynced map[state.Key]time.Time   // when each certificate was last processed
	hints      map[state.Key]renewalHint // written only by pollRenewalInfo
}

// Run gets certificates and renews them until ctx is done.
func Run(ctx context.Context, cfg Config) error {
	if cfg.CA == nil {
		cfg.CA = &ACME{Client: &http.Client{Timeout: requestTimeout, Transport: guardedTransport(cfg)}}
	}
	m := &manager{Config: cfg, lastSynced: map[state.Key]time.Time{}}
	for {
		// Open the feed first, so that a change during the round triggers another one.
		certificates := state.Changes[*object.Certificate](cfg.Store, cfg.Store.View().Version)
		wait := m.syncDue(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if wait > 0 {
			awaitChange(ctx, certificates, wait)
		}
	}
}

// awaitChange returns after the next change, or after d.
func awaitChange(ctx context.Context, changes *state.Feed[*object.Certificate], d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	// An error also ends the wait. That is harmless, because the next round checks every certificate.
	_, _ = changes.Next(ctx, make([]state.Change[*object.Certificate], 1))
}

// syncDue processes the most overdue certificates. It returns the time until the next one is due, or 0 if more may be
// due already.
func (m *manager) syncDue(ctx context.Context) time.Duration {
	nextPoll := m.pollRenewalInfo(ctx, time.Now())
	now := time.Now()
	due, wait := m.dueTasks(now)
	if len(due) == 0 {
		return min(wait, nextPoll)
	}
	m.ensureAccounts(ctx, due[0].settings)
	var wg sync.WaitGroup
	for _, t := range due[:min(len(due), maxConcurrentOrders)] {
		m.lastSynced[state.KeyOf(t.Certificate)] = now
		wg.Go(func() { m.syncCertificate(ctx, state.KeyOf(t.Certificate)) })
	}
	wg.Wait()
	return 0
}

// dueTasks returns the certificates to process, most overdue first, and the time until the next one is due.
func (m *manager) dueTasks(now time.Time) (due []*task, wait time.Duration) {
	wait = maxSleep
	dueSince := map[*task]time.Time{}
	lastSynced := map[state.Key]time.Time{} // rebuilt to drop deleted certificates
	view := m.Store.View()
	for c := range state.List[*object.Certificate](view, "") {
		t := m.taskOf(view, c)
		dueAt, scheduled := t.dueAt()
		if !scheduled {
			continue
		}
		if last, ok := m.lastSynced[state.KeyOf(c)]; ok {
			lastSynced[state.KeyOf(c)] = last
			dueAt = latest(dueAt, last.Add(resyncInterval))
		}
		if dueAt.After(now) {
			wait = min(wait, dueAt.Sub(now))
			continue
		}
		dueSince[t] = dueAt
		due = append(due, t)
	}
	m.lastSynced = lastSynced
	slices.SortStableFunc(due, func(a, b *task) int { return dueSince[a].Compare(dueSince[b]) })
	return due, wait
}

// ensureAccounts registers missing accounts. It works sequentially, because CAs limit the number of accounts.
func (m *manager) ensureAccounts(ctx context.Context, settings *object.CertificatesSpec) {
	for _, directory := range []string{settings.StagingDirectory(), settings.Authority} {
		if directory == "" {
			continue
		}
		account := accountAt(m.Store.View(), directory)
		ready := account != nil && account.Status.URL != "" && account.Spec.Contact == settings.Contact
		if ready || time.Now().Before(accountRetryAt(account, settings)) {
			continue
		}
		if err := m.register(ctx, directory, settings.Contact); err != nil {
			// The next round tries again.
			m.Log.Debug("cannot store the ACME account", "ca", directory, "err", err)
		}
	}
}

// register creates an account. It stores the key first, so that the key is reused after a crash.
func (m *manager) register(ctx context.Context, directory, contact string) error {
	account, err := m.writeAccount(ctx, directory, contact)
	if err != nil {
		return err
	}
	url, err := m.CA.Register(ctx, account)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		return m.recordAccountFailure(ctx, account, classifyError(err))
	}
	m.Log.Info("ACME account registered", "ca", directory, "account", url)
	return m.setAccountStatus(ctx, account, object.CertificateAccountStatus{URL: url})
}

// writeAccount stores an account with this contact, and returns it.
func (m *manager) writeAccount(
	ctx context.Context, directory, contact string,
) (stored *object.CertificateAccount, err error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	_, err = m.Store.Update(ctx, func(tx *state.Txn) error {
		if account := accountAt(tx, directory); account != nil {
			stored = account.DeepCopy()
			stored.Spec.Contact = contact
			stored.Status = object.CertificateAccountStatus{}
			tx.Update(stored)
			tx.SetStatus(stored)
			return nil
		}
		stored = &object.CertificateAccount{
			ObjectMeta: metav1.ObjectMeta{Name: object.AccountName(directory)},
			Spec:       object.CertificateAccountSpec{Directory: directory, Contact: contact, Key: key},
		}
		tx.Create(stored)
		return nil
	})
	return stored, err
}

// recordAccountFailure records that a CA is unavailable or rejects this account, and when to retry.
func (m *manager) recordAccountFailure(
	ctx context.Context, account *object.CertificateAccount, failure *issueError,
) error {
	current := accountAt(m.Store.View(), account.Spec.Directory)
	if current == nil {
		return nil
	}
	status := current.Status
	status.Failures++
	wait := max(exponential(outageMin, outageMax, status.Failures), min(failure.retryAfter, retryMax))
	status.RetryAt = timeAfter(time.Now(), wait)
	status.Message = failure.message
	if failure.noAccount {
		status.URL = ""
	}
	m.Log.Warn("the ACME CA is not issuing certificates",
		"ca", account.Spec.Directory, "reason", failure.message, "retry", wait)
	return m.setAccountStatus(ctx, account, status)
}

func (m *manager) setAccountStatus(
	ctx context.Context, account *object.CertificateAccount, status object.CertificateAccountStatus,
) error {
	_, err := m.Store.Update(ctx, func(tx *state.Txn) error {
		if current := accountAt(tx, account.Spec.Directory); current != nil {
			current = current.DeepCopy()
			current.Status = status
			tx.SetStatus(current)
		}
		return nil
	})
	return err
}

func timeAfter(now time.Time, d time.Duration) *metav1.Time {
	return new(metav1.NewTime(now.Add(d).Truncate(time.Second)))
}

// reload returns the task for a certificate's current state, or nil if the certificate is gone.
func (m *manager) reload(key state.Key) *task {
	view := m.Store.View()
	c, ok := state.Get[*object.Certificate](view, key)
	if !ok || tables.Cluster(view) == nil {
		return nil
	}
	return m.taskOf(view, c)
}

// guardedTransport applies the rule for the active commit to each request.
type guardedTransport Config

func (g guardedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	var active *object.CertificatesSpec
	if cluster := tables.Cluster(g.Store.View()); cluster != nil {
		active = cluster.Spec.Certificates
	}
	base := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	response, err := g.Network(active).Transport(base).RoundTrip(req)
	if errors.Is(err, netguard.ErrNotAllowed) {
		err = fmt.Errorf("%w: add it to --allowed-hosts", err)
	}
	return response, err
}
