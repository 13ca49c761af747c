package acme

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// lookupTimeout bounds how long DNS may take for one host.
const lookupTimeout = 10 * time.Second

// dnsResults holds the results of looking up hosts in DNS.
type dnsResults struct {
	found      []string // sorted "host address" pairs; the address may be the constant noAddress
	missing    []string // hosts without a record
	incomplete bool     // a lookup failed, so the results are incomplete
}

// noAddress stands for the address of a host without a DNS record.
const noAddress = "-"

// syncCertificate takes the steps that are due for a certificate. A successful staging order is followed by the real
// request.
func (m *manager) syncCertificate(ctx context.Context, key state.Key) {
	t := m.reload(key)
	if t == nil {
		return
	}
	dns := m.resolveHosts(ctx, t.Spec.Hosts)
	for step := actionNone; step != actionIssue && t != nil; t = m.reload(key) {
		var message string
		if step, message = t.nextAction(dns, time.Now()); step == actionNone {
			m.setMessage(ctx, t, message)
			return
		}
		if err := m.placeOrder(ctx, t, step, dns); err != nil {
			m.Log.Debug("certificate order failed", "certificate", key.String(), "err", err)
			return
		}
	}
}

// resolveHosts resolves hosts in DNS.
func (m *manager) resolveHosts(ctx context.Context, hosts []string) (results dnsResults) {
	lookup := m.Lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	for _, host := range hosts {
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

// setMessage records in the status why the certificate is missing, unless the message is unchanged.
func (m *manager) setMessage(ctx context.Context, t *task, message string) {
	if message == t.Status.Message {
		return
	}
	if message != "" {
		m.Log.Warn("certificate not issued", "certificate", state.KeyOf(t.Certificate).String(), "reason", message)
	}
	err := m.updateStatus(ctx, t, func(s *object.CertificateStatus) { s.Message = message })
	if err != nil {
		m.Log.Debug("cannot update the certificate's status", "err", err) // retried later
	}
}

// updateStatus updates a certificate's status. There is no other writer, so no update can be lost.
func (m *manager) updateStatus(ctx context.Context, t *task, change func(*object.CertificateStatus)) error {
	_, err := m.Store.Update(ctx, func(tx *state.Txn) error {
		if current, ok := state.Get[*object.Certificate](tx, state.KeyOf(t.Certificate)); ok && current.UID == t.UID {
			current = current.DeepCopy()
			change(&current.Status)
			tx.SetStatus(current)
		}
		return nil
	})
	return err
}

// placeOrder makes one attempt to get a certificate. A returned error is already recorded in the status.
func (m *manager) placeOrder(ctx context.Context, t *task, step action, dns dnsResults) error {
	started := time.Now()
	account := t.accountFor(step)
	err := m.updateStatus(ctx, t, func(s *object.CertificateStatus) {
		s.LastAttempt = timeAfter(started, 0)
		s.LastAttemptFor = t.subject()
		s.DNSResults = nil
		s.Failures++
		s.RetryAt = timeAfter(started, t.retryAfter(s.Failures))
		s.Message = "requesting a certificate from " + account.Spec.Directory
	})
	if err != nil {
		return err
	}
	orderCtx, cancel := context.WithTimeoutCause(ctx, orderTimeout, errOrderTimeout)
	defer cancel()
	signed, err := m.CA.Sign(orderCtx, t.order(step), m.publisher(t))
	if ctx.Err() != nil {
		return context.Cause(ctx) // the next leader retries after the backoff
	}
	if err != nil && orderCtx.Err() != nil {
		err = errOrderTimeout
	}
	if err != nil {
		return errors.Join(err, m.recordFailure(ctx, t, step, dns, classifyError(err)))
	}
	if account.Status.Failures > 0 {
		healthy := object.CertificateAccountStatus{URL: account.Status.URL}
		if err := m.setAccountStatus(ctx, account, healthy); err != nil {
			return err
		}
	}
	key := state.KeyOf(t.Certificate).String()
	if step == actionIssue {
		m.Log.Info("certificate issued", "certificate", key, "hosts", t.Spec.Hosts, "until", signed.NotAfter)
	}
	return m.updateStatus(ctx, t, func(s *object.CertificateStatus) { recordSuccess(s, t, step, signed) })
}

// recordSuccess records a successful attempt in s.
func recordSuccess(s *object.CertificateStatus, t *task, step action, signed *IssuedCertificate) {
	s.Validated = t.Spec.Hosts
	s.ChallengeResponses = nil
	s.Failures = 0
	s.RetryAt = s.LastAttempt // after a staging order, the real order is due immediately
	s.Message = ""
	if step == actionIssue {
		s.RetryAt = nil
		s.Chain = signed.Chain
		s.Key = signed.Key
		s.Authority = t.settings.Authority
		s.Hosts = t.Spec.Hosts
		s.NotBefore = new(metav1.NewTime(signed.NotBefore))
		s.NotAfter = new(metav1.NewTime(signed.NotAfter))
	}
}

// recordFailure records why an attempt failed, and when to retry.
func (m *manager) recordFailure(ctx context.Context, t *task, step action, dns dnsResults, failure *issueError) error {
	now := time.Now()
	m.Log.Warn("certificate order rejected",
		"certificate", state.KeyOf(t.Certificate).String(), "reason", failure.message)
	err := m.updateStatus(ctx, t, func(s *object.CertificateStatus) {
		s.ChallengeResponses = nil
		s.Message = failure.message
		switch {
		case failure.caProblem: // cap the backoff, so that the certificate is issued soon after an outage ends
			s.RetryAt = timeAfter(now, min(t.retryAfter(s.Failures), outageMax))
		case failure.validationFailed:
			s.Validated = nil
			s.DNSResults = dns.found
		case failure.retryAfter > 0:
			s.RetryAt = timeAfter(now, max(failure.retryAfter, s.RetryAt.Sub(now)))
		}
	})
	if err != nil || !failure.caProblem && !failure.rateLimited {
		return err
	}
	accountErr := *failure
	if failure.rateLimited {
		accountErr.retryAfter = 0 // the rate limit may apply only to these hosts
	}
	return m.recordAccountFailure(ctx, t.accountFor(step), &accountErr)
}

// publisher returns a function that makes all routers serve the challenge responses for t.
func (m *manager) publisher(t *task) Publish {
	return func(ctx context.Context, responses map[string]string) error {
		err := m.updateStatus(ctx, t, func(s *object.CertificateStatus) {
			s.ChallengeResponses = maps.Clone(responses)
		})
		if err != nil {
			return err
		}
		AwaitRouters(ctx, m.Store.View(), m.Port, responses)
		return nil
	}
}
