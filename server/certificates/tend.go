package certificates

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// lookTime bounds how long DNS may take for one host.
const lookTime = 10 * time.Second

// places holds the results of looking up hosts in DNS.
type places struct {
	found   []string // sorted "host address" pairs; the address may be the constant nowhere
	missing []string // hosts without a record
	unsure  bool     // a lookup failed, so the results are incomplete
}

// nowhere stands for the address of a host without a DNS record.
const nowhere = "-"

// tend takes the steps that are due for a certificate. A successful rehearsal is followed by the real request.
func (k *keeper) tend(ctx context.Context, key state.Key) {
	t := k.reload(key)
	if t == nil {
		return
	}
	led := k.lookUp(ctx, t.Spec.Hosts)
	for do := nothing; do != request && t != nil; t = k.reload(key) {
		var message string
		if do, message = t.next(led, time.Now()); do == nothing {
			k.say(ctx, t, message)
			return
		}
		if err := k.try(ctx, t, do, led); err != nil {
			k.Log.Debug("no certificate this time", "certificate", key.String(), "err", err)
			return
		}
	}
}

// lookUp resolves hosts in DNS.
func (k *keeper) lookUp(ctx context.Context, hosts []string) (p places) {
	lookup := k.Lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	for _, host := range hosts {
		ctx, cancel := context.WithTimeout(ctx, lookTime)
		addresses, err := lookup(ctx, host)
		cancel()
		var unknown *net.DNSError
		switch {
		case errors.As(err, &unknown) && unknown.IsNotFound:
			p.missing = append(p.missing, host)
			addresses = []string{nowhere}
		case err != nil:
			p.unsure = true
		}
		for _, address := range addresses {
			p.found = append(p.found, host+" "+address)
		}
	}
	slices.Sort(p.found)
	return p
}

// say records in the status why the certificate is missing, unless the message is unchanged.
func (k *keeper) say(ctx context.Context, t *task, message string) {
	if message == t.Status.Message {
		return
	}
	if message != "" {
		k.Log.Warn("a certificate is missing", "certificate", state.KeyOf(t.Certificate).String(), "why", message)
	}
	err := k.write(ctx, t, func(s *object.CertificateStatus) { s.Message = message })
	if err != nil {
		k.Log.Debug("the reason for a missing certificate could not be stored", "err", err) // retried later
	}
}

// write updates a certificate's status. There is no other writer, so no update can be lost.
func (k *keeper) write(ctx context.Context, t *task, change func(*object.CertificateStatus)) error {
	_, err := k.Store.Update(ctx, func(tx *state.Txn) error {
		if now, ok := state.Get[*object.Certificate](tx, state.KeyOf(t.Certificate)); ok && now.UID == t.UID {
			now = now.DeepCopy()
			change(&now.Status)
			tx.SetStatus(now)
		}
		return nil
	})
	return err
}

// try asks an authority once. The error says why there is no certificate, and has been recorded.
func (k *keeper) try(ctx context.Context, t *task, do action, led places) error {
	begun := time.Now()
	account := t.accountFor(do)
	err := k.write(ctx, t, func(s *object.CertificateStatus) {
		s.Tried = after(begun, 0)
		s.TriedFor = t.subject()
		s.Places = nil
		s.Failures++
		s.RetryAt = after(begun, t.retryAfter(s.Failures))
		s.Message = "asking " + account.Spec.Directory
	})
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeoutCause(ctx, orderTime, errSlow)
	defer cancel()
	signed, err := k.Ask.Sign(limited, Order{Account: account, Hosts: t.Spec.Hosts}, k.publish(t))
	if ctx.Err() != nil {
		return context.Cause(ctx) // the next leader retries after the backoff
	}
	if err != nil && limited.Err() != nil {
		err = errSlow
	}
	if err != nil {
		return errors.Join(err, k.failed(ctx, t, do, led, explain(err)))
	}
	if account.Status.Failures > 0 {
		if err := k.setAccount(ctx, account, object.CertificateAccountStatus{URL: account.Status.URL}); err != nil {
			return err
		}
	}
	key := state.KeyOf(t.Certificate).String()
	if do == request {
		k.Log.Info("got a certificate", "certificate", key, "hosts", t.Spec.Hosts, "until", signed.Until)
	}
	return k.write(ctx, t, func(s *object.CertificateStatus) { succeeded(s, t, do, signed) })
}

// succeeded records a successful attempt in s.
func succeeded(s *object.CertificateStatus, t *task, do action, signed *Signed) {
	s.Rehearsed = t.Spec.Hosts
	s.Answers = nil
	s.Failures = 0
	s.RetryAt = nil
	s.Message = ""
	if do == request {
		s.Chain = signed.Chain
		s.Key = signed.Key
		s.Authority = t.settings.Authority
		s.For = t.Spec.Hosts
		s.From = new(metav1.NewTime(signed.From))
		s.Until = new(metav1.NewTime(signed.Until))
	}
}

// failed records why an attempt failed, and when to retry.
func (k *keeper) failed(ctx context.Context, t *task, do action, led places, r *refusal) error {
	now := time.Now()
	k.Log.Warn("a certificate is refused", "certificate", state.KeyOf(t.Certificate).String(), "why", r.message)
	err := k.write(ctx, t, func(s *object.CertificateStatus) {
		s.Answers = nil
		s.Message = r.message
		switch {
		case r.authority: // cap the backoff, so that the certificate is issued soon after an outage ends
			s.RetryAt = after(now, min(t.retryAfter(s.Failures), outageMax))
		case r.hosts:
			s.Rehearsed = nil
			s.Places = led.found
		case r.after > 0:
			s.RetryAt = after(now, max(r.after, s.RetryAt.Sub(now)))
		}
	})
	if err != nil || !r.authority && !r.limited {
		return err
	}
	pause := *r
	if r.limited {
		pause.after = 0 // the rate limit may apply only to these hosts
	}
	return k.trouble(ctx, t.accountFor(do), &pause)
}

// publish returns a function that makes all routers serve the challenge responses for t.
func (k *keeper) publish(t *task) Publish {
	return func(ctx context.Context, answers map[string]string) error {
		err := k.write(ctx, t, func(s *object.CertificateStatus) { s.Answers = maps.Clone(answers) })
		if err != nil {
			return err
		}
		k.awaitRouters(ctx, answers)
		return nil
	}
}
