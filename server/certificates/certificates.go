// Package certificates obtains and renews certificates by ACME (RFC 8555) for the hosts that package
// controllers/certificate lists. Only the leader runs it. Each step is recorded in the store before and after it is
// taken, so restarts and leader changes cannot cause a request loop. The pure methods of task decide what to do next.
// Start at Run.
package certificates

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// atOnce is how many certificates are requested concurrently.
	atOnce = 4
	// lookEvery is how often hosts without a certificate are looked up in DNS. It is also the pause after a step that
	// could not be stored.
	lookEvery = time.Minute
	// idle is the longest sleep. The limit ensures that a correction of the clock is noticed.
	idle = time.Hour
)

// Config configures Run.
type Config struct {
	Store *state.Store
	Log   *slog.Logger
	// Ask is the authority that signs certificates. If it is nil, ACME is used.
	Ask Authority
	// Lookup resolves a host, like net.Resolver.LookupHost. If it is nil, this machine's resolver is used.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Port is the port on which routers answer challenges. 0 means 80.
	Port int
}

// Authority signs certificates.
type Authority interface {
	// Register creates an account, or updates its contact, and returns the account's URL.
	Register(ctx context.Context, account *object.CertificateAccount) (url string, err error)
	// Sign returns a certificate for the order's hosts. It calls publish before the authority validates them.
	Sign(ctx context.Context, order Order, publish Publish) (*Signed, error)
}

// Publish makes all routers serve the given challenge responses, which are keyed by token.
type Publish func(ctx context.Context, answers map[string]string) error

// Order is a request for a certificate.
type Order struct {
	Account *object.CertificateAccount
	Hosts   []string
}

// Signed holds a certificate in the format of a kubernetes.io/tls Secret, and its validity period.
type Signed struct {
	Chain, Key  []byte
	From, Until time.Time
}

// keeper gets and renews the certificates of a cluster.
type keeper struct {
	Config
	looked map[state.Key]time.Time // when each certificate was last processed
}

// Run gets certificates and renews them until ctx ends.
func Run(ctx context.Context, cfg Config) error {
	if cfg.Ask == nil {
		cfg.Ask = &ACME{Client: &http.Client{Timeout: requestTime}}
	}
	k := &keeper{Config: cfg, looked: map[state.Key]time.Time{}}
	for {
		// Open the feed first, so that a change during the round triggers another one.
		certificates := state.Changes[*object.Certificate](cfg.Store, cfg.Store.View().Version)
		wait := k.round(ctx)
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

// round processes the certificates that have been due longest. It returns the time until the next one is due, or 0 if
// more may be due already.
func (k *keeper) round(ctx context.Context) time.Duration {
	now := time.Now()
	due, wait := k.due(now)
	if len(due) == 0 {
		return wait
	}
	k.accounts(ctx, due[0].settings)
	var all sync.WaitGroup
	for _, t := range due[:min(len(due), atOnce)] {
		k.looked[state.KeyOf(t.Certificate)] = now
		all.Go(func() { k.tend(ctx, state.KeyOf(t.Certificate)) })
	}
	all.Wait()
	return 0
}

// due returns the certificates to process, most overdue first, and the time until the next one is due.
func (k *keeper) due(now time.Time) (due []*task, wait time.Duration) {
	wait = idle
	since := map[*task]time.Time{}
	looked := map[state.Key]time.Time{} // rebuilt to drop deleted certificates
	view := k.Store.View()
	for c := range state.List[*object.Certificate](view, "") {
		t := taskOf(view, c)
		at, ever := t.due()
		if !ever {
			continue
		}
		if last, is := k.looked[state.KeyOf(c)]; is {
			looked[state.KeyOf(c)] = last
			at = latest(at, last.Add(lookEvery))
		}
		if at.After(now) {
			wait = min(wait, at.Sub(now))
			continue
		}
		since[t] = at
		due = append(due, t)
	}
	k.looked = looked
	slices.SortStableFunc(due, func(a, b *task) int { return since[a].Compare(since[b]) })
	return due, wait
}

// accounts registers missing accounts. It works sequentially, because authorities limit the number of accounts.
func (k *keeper) accounts(ctx context.Context, settings *object.CertificatesSpec) {
	for _, directory := range []string{settings.Rehearsal(), settings.Authority} {
		if directory == "" {
			continue
		}
		account := accountAt(k.Store.View(), directory)
		ready := account != nil && account.Status.URL != "" && account.Spec.Contact == settings.Contact
		if ready || time.Now().Before(heldUntil(account, settings)) {
			continue
		}
		if err := k.register(ctx, directory, settings.Contact); err != nil {
			// The next round tries again.
			k.Log.Debug("an account at an authority could not be stored", "authority", directory, "err", err)
		}
	}
}

// register creates an account. It stores the key first, so that the key is reused after a crash.
func (k *keeper) register(ctx context.Context, directory, contact string) error {
	account, err := k.writeAccount(ctx, directory, contact)
	if err != nil {
		return err
	}
	url, err := k.Ask.Register(ctx, account)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		return k.trouble(ctx, account, explain(err))
	}
	k.Log.Info("registered with a certificate authority", "authority", directory, "account", url)
	return k.setAccount(ctx, account, object.CertificateAccountStatus{URL: url})
}

// writeAccount stores an account with this contact, and returns it.
func (k *keeper) writeAccount(
	ctx context.Context, directory, contact string,
) (stored *object.CertificateAccount, err error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	_, err = k.Store.Update(ctx, func(tx *state.Txn) error {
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

// trouble records that an authority is unavailable or rejects this account, and when to retry.
func (k *keeper) trouble(ctx context.Context, account *object.CertificateAccount, r *refusal) error {
	now := accountAt(k.Store.View(), account.Spec.Directory)
	if now == nil {
		return nil
	}
	status := now.Status
	status.Failures++
	wait := max(min(doubled(outageMin, status.Failures), outageMax), min(r.after, retryMax))
	status.RetryAt = after(time.Now(), wait)
	status.Message = r.message
	if r.noAccount {
		status.URL = ""
	}
	k.Log.Warn("a certificate authority issues no certificates",
		"authority", account.Spec.Directory, "why", r.message, "retry", wait)
	return k.setAccount(ctx, account, status)
}

func (k *keeper) setAccount(
	ctx context.Context, account *object.CertificateAccount, status object.CertificateAccountStatus,
) error {
	_, err := k.Store.Update(ctx, func(tx *state.Txn) error {
		if now := accountAt(tx, account.Spec.Directory); now != nil {
			now = now.DeepCopy()
			now.Status = status
			tx.SetStatus(now)
		}
		return nil
	})
	return err
}

func after(now time.Time, d time.Duration) *metav1.Time {
	return new(metav1.NewTime(now.Add(d).Truncate(time.Second)))
}

// reload returns the task for a certificate's current state, or nil if the certificate is gone.
func (k *keeper) reload(key state.Key) *task {
	view := k.Store.View()
	c, ok := state.Get[*object.Certificate](view, key)
	if !ok || tables.Cluster(view) == nil {
		return nil
	}
	return taskOf(view, c)
}
