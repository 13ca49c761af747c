package issuer

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// lookupTimeout bounds how long DNS may take for one host.
	lookupTimeout = 10 * time.Second
	// resyncInterval is how often hosts without a certificate are looked up in DNS.
	resyncInterval = time.Minute
)

// dnsResults holds the results of looking up hosts in DNS.
type dnsResults struct {
	found      []string // sorted "host address" pairs; the address may be the constant noAddress
	missing    []string // hosts without a record
	incomplete bool     // a lookup failed, so the results are incomplete
}

// noAddress stands for the address of a host without a DNS record.
const noAddress = "-"

// resolveHosts resolves hosts in DNS.
func (m *manager) resolveHosts(ctx context.Context, names []string) (results dnsResults) {
	lookup := m.lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	for _, host := range names {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		addresses, err := lookup(ctx, host)
		cancel()
		var dnsErr *net.DNSError
		switch {
		case errors.As(err, &dnsErr) && dnsErr.IsNotFound:
			results.missing = append(results.missing, host)
			addresses = []string{noAddress}
		case err != nil:
			results.incomplete = true
		}
		for _, address := range addresses {
			results.found = append(results.found, host+" "+address)
		}
	}
	slices.Sort(results.found)
	return results
}

// syncImplied takes the step that is due for a certificate. It returns an error only if a write fails.
func (m *manager) syncImplied(ctx context.Context, t *implied) (again time.Duration, err error) {
	if err := m.ensureAccounts(ctx, t); err != nil {
		return 0, err
	}
	dns := m.resolveHosts(ctx, t.Spec.Hosts)
	t = m.impliedOf(m.store.View(), t.Certificate) // with the accounts
	if !t.isWanted() {
		return 0, nil
	}
	step, message := t.nextAction(dns, time.Now())
	if step != actionNone {
		return engine.Soon, m.placeOrder(ctx, t, step, dns)
	}
	if message != "" && message != t.Status.Message {
		m.log.Warn("certificate not issued", "certificate", state.KeyOf(t).String(), "reason", message)
	}
	return resyncInterval, m.updateStatus(ctx, t, func(s *object.CertificateStatus) { s.Message = message })
}

// ensureAccounts registers the accounts that are missing, or have another contact. CAs limit the number of accounts.
func (m *manager) ensureAccounts(ctx context.Context, t *implied) error {
	if err := m.registering.Acquire(ctx, 1); err != nil {
		return err
	}
	defer m.registering.Release(1)
	for _, directory := range []string{t.settings.StagingDirectory(), t.settings.Authority} {
		account := accountAt(m.store.View(), directory)
		isReady := account != nil && account.Status.URL != "" && account.Spec.Contact == t.settings.Contact
		if directory == "" || isReady || time.Now().Before(accountRetryAt(account, t.settings)) {
			continue
		}
		s := t.signerAt(directory)
		url, err := m.register(ctx, s)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			err = m.recordAccountFailure(ctx, s, *classify(err))
		default:
			m.log.Info("ACME account registered", "ca", directory, "account", url)
			err = m.updateAccount(ctx, s, func(a *object.CertificateAccountStatus) {
				*a = object.CertificateAccountStatus{URL: url}
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func classify(err error) *acme.Error {
	if errors.Is(err, netguard.ErrNotAllowed) {
		err = fmt.Errorf("%w: add it to --allowed-hosts", err)
	}
	return acme.Classify(err)
}

// recordAccountFailure records that a CA is unavailable or rejects the account, and when to retry.
func (m *manager) recordAccountFailure(ctx context.Context, s *signer, failure acme.Error) error {
	var wait time.Duration
	err := m.updateAccount(ctx, s, func(a *object.CertificateAccountStatus) {
		a.Failures++
		wait = max(exponential(outageMin, outageMax, a.Failures), min(failure.RetryAfter, retryMax))
		a.RetryAt = timestamp(time.Now().Add(wait))
		a.Message = failure.Message
		if failure.NoAccount {
			a.URL = ""
		}
	})
	m.log.Warn("the ACME CA is not issuing certificates",
		"ca", s.Spec.ACME.Server, "reason", failure.Message, "retry", wait)
	return err
}

// updateAccount updates the status of an implied issuer's account. A new contact starts with an empty status.
func (m *manager) updateAccount(ctx context.Context, s *signer, change func(*object.CertificateAccountStatus)) error {
	_, err := m.store.Update(ctx, func(tx *state.Txn) error {
		account := accountAt(tx, s.Spec.ACME.Server).DeepCopy()
		if account == nil {
			return errors.New("the ACME account is not stored")
		}
		if account.Spec.Contact != s.settings.Contact {
			account.Spec.Contact, account.Status = s.settings.Contact, object.CertificateAccountStatus{}
			tx.Update(account)
		}
		change(&account.Status)
		tx.SetStatus(account)
		return nil
	})
	return err
}

// updateStatus updates a certificate's status. There is no other writer, so no update can be lost.
func (m *manager) updateStatus(ctx context.Context, t *implied, change func(*object.CertificateStatus)) error {
	return m.store.Mutate(ctx, func(tx *state.Txn) {
		if current, ok := state.Get[*object.Certificate](tx, state.KeyOf(t)); ok && current.UID == t.UID {
			current = current.DeepCopy()
			change(&current.Status)
			tx.SetStatus(current)
		}
	})
}

// placeOrder makes one attempt to get a certificate, and records the result.
func (m *manager) placeOrder(ctx context.Context, t *implied, step action, dns dnsResults) error {
	key, err := generateKey(certapi.KeyECDSA, 256, randomSeed())
	if err != nil {
		return err
	}
	order := acme.Order{Account: t.accountFor(step), Hosts: t.Spec.Hosts, Key: key}
	if step == actionIssue && t.Status.Authority == t.settings.Authority {
		order.Replaces = t.Status.Chain
	}
	s := t.signerAt(order.Account.Spec.Directory)
	err = m.updateStatus(ctx, t, func(status *object.CertificateStatus) { t.recordAttempt(status, s) })
	if err != nil {
		return err
	}
	publish := func(ctx context.Context, responses map[string]string) error {
		return m.updateStatus(ctx, t, func(s *object.CertificateStatus) { s.ChallengeResponses = responses })
	}
	chain, err := m.order(ctx, order, &solver{manager: m, signer: s, publish: publish})
	if ctx.Err() != nil {
		return context.Cause(ctx) // the next leader retries after the backoff
	}
	if err != nil {
		return m.recordFailure(ctx, t, s, dns, *classify(err))
	}
	err = m.updateStatus(ctx, t, func(s *object.CertificateStatus) { t.recordSuccess(s, step, key, chain) })
	if err != nil {
		return err
	}
	if step == actionIssue {
		m.log.Info("certificate issued",
			"certificate", state.KeyOf(t).String(), "hosts", t.Spec.Hosts, "until", chain[0].NotAfter)
	}
	return m.updateAccount(ctx, s, func(a *object.CertificateAccountStatus) {
		*a = object.CertificateAccountStatus{URL: a.URL}
	})
}

// recordAttempt counts an attempt as failed before it begins.
func (t *implied) recordAttempt(s *object.CertificateStatus, ca *signer) {
	s.LastAttempt = timestamp(time.Now())
	s.LastAttemptFor = t.subject()
	s.DNSResults = nil
	s.Failures++
	s.RetryAt = timestamp(time.Now().Add(t.retryAfter(s.Failures)))
	s.Message = "requesting a certificate from " + ca.Spec.ACME.Server
}

// recordSuccess records a successful attempt in s.
func (t *implied) recordSuccess(
	s *object.CertificateStatus, step action, key crypto.Signer, chain []*x509.Certificate,
) {
	s.Validated = t.Spec.Hosts
	s.ChallengeResponses = nil
	s.Failures = 0
	s.RetryAt = s.LastAttempt // after a staging order, the real order is due immediately
	s.Message = ""
	if step == actionIssue {
		s.RetryAt = nil
		s.Chain = encodeCertificates(chain)
		s.Key = pem.EncodeToMemory(encodeKey(key, certapi.PrivateKeySpec{Encoding: certapi.EncodingPKCS8}))
		s.Authority = t.settings.Authority
		s.Hosts = t.Spec.Hosts
		s.NotBefore, s.NotAfter = timestamp(chain[0].NotBefore), timestamp(chain[0].NotAfter)
	}
}

// recordFailure records why an attempt failed, and when to retry.
func (m *manager) recordFailure(
	ctx context.Context, t *implied, ca *signer, dns dnsResults, failure acme.Error,
) error {
	now := time.Now()
	m.log.Warn("certificate order rejected", "certificate", state.KeyOf(t).String(), "reason", failure.Message)
	err := m.updateStatus(ctx, t, func(s *object.CertificateStatus) {
		s.ChallengeResponses = nil
		s.Message = failure.Message
		s.RetryAt = timestamp(now.Add(t.retryAfter(s.Failures))) // the attempt may have taken minutes
		switch {
		case failure.CAProblem: // cap the backoff, so that the certificate is issued soon after an outage ends
			s.RetryAt = timestamp(now.Add(min(t.retryAfter(s.Failures), outageMax)))
		case failure.ValidationFailed:
			s.Message = withPortConflict(m.store.View(), s.Message)
			s.Validated = nil
			s.DNSResults = dns.found
		case failure.RetryAfter > 0:
			s.RetryAt = timestamp(latest(now.Add(failure.RetryAfter), s.RetryAt.Time))
		}
		s.Message = hosts.WithNextAttempt(s.Message, s.RetryAt)
	})
	if err != nil || !failure.CAProblem && !failure.RateLimited {
		return err
	}
	if failure.RateLimited {
		failure.RetryAfter = 0 // the rate limit may apply only to these hosts
	}
	return m.recordAccountFailure(ctx, ca, failure)
}
