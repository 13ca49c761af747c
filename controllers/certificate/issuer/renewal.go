package issuer

import (
	"bytes"
	"context"
	"errors"
	"hash/fnv"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/state"
)

// How often a CA is asked for renewal information. The values follow RFC 9773, 4.3.
const (
	pollDefault = 6 * time.Hour // used if there is no Retry-After; also caps the error backoff
	pollMin     = time.Minute
	pollMax     = 24 * time.Hour
)

// renewalHint is the CA's renewal advice for one certificate. It is not stored: a new leader asks again.
type renewalHint struct {
	secret   state.Key
	chain    []byte    // the certificate that the hint applies to
	renewAt  time.Time // zero until the CA has suggested a window
	pollAt   time.Time
	failures int32 // consecutive requests that failed
	// dueOnArrival counts the consecutive certificates that were already due for renewal at their first poll.
	dueOnArrival int32
}

// hintFor returns the hint for the certificate of a Secret.
func (m *manager) hintFor(secret state.Key, chain []byte) renewalHint {
	stored, _ := m.hints.Load(secret)
	hint, _ := stored.(renewalHint)
	if !bytes.Equal(hint.chain, chain) {
		return renewalHint{secret: secret, chain: chain, dueOnArrival: hint.dueOnArrival}
	}
	return hint
}

// updated applies a CA's response to the hint, and returns the result. After an error, the previous window
// stays in effect.
func (hint renewalHint) updated(info acme.RenewalInfo, err error, now time.Time) renewalHint {
	switch {
	case errors.Is(err, acme.ErrNoRenewalInfo):
		hint.pollAt = now.Add(pollDefault)
		return hint
	case err != nil:
		hint.failures++
		hint.pollAt = now.Add(min(max(exponential(pollMin, pollDefault, hint.failures), info.RetryAfter), pollMax))
		return hint
	}
	isFirst := hint.renewAt.IsZero()
	hint.renewAt = pickRenewalTime(info, hint.chain)
	switch {
	case isFirst && hint.renewAt.After(now):
		hint.dueOnArrival = 0
	case isFirst:
		hint.dueOnArrival++
	}
	hint.failures = 0
	hint.pollAt = now.Add(pollDefault)
	if info.RetryAfter > 0 {
		hint.pollAt = now.Add(min(max(info.RetryAfter, pollMin), pollMax))
	}
	return hint
}

// pickRenewalTime returns a time in the window. The times of different certificates are spread evenly over the window,
// but every server computes the same time for a certificate.
func pickRenewalTime(info acme.RenewalInfo, chain []byte) time.Time {
	h := fnv.New32a()
	h.Write(chain)
	return info.Start.Add(info.End.Sub(info.Start) / 1000 * time.Duration(h.Sum32()%1000))
}

// pollBefore returns a Task that asks the CA for renewal information, unless next is due earlier.
func (m *manager) pollBefore(next engine.Task, s *signer, hint renewalHint, now time.Time) engine.Task {
	if hint.pollAt.After(latest(next.At, now)) {
		return next
	}
	return engine.Task{At: hint.pollAt, Group: next.Group, Do: func(ctx context.Context) (time.Duration, error) {
		info, err := m.client(ctx, s).RenewalInfo(ctx, s.Spec.ACME.Server, hint.chain)
		updated := hint.updated(info, err, time.Now())
		m.hints.Store(hint.secret, updated)
		switch name := hint.secret.String(); {
		case err != nil:
			m.log.Debug("no renewal information", "certificate", name, "err", err)
		case !updated.renewAt.Equal(hint.renewAt):
			m.log.Info("certificate renewal scheduled as the CA suggests",
				"certificate", name, "at", updated.renewAt, "explanation", display.OneLine(info.Explanation))
		}
		return engine.Soon, nil
	}}
}

// validity is what the renewal time of a certificate depends on.
type validity struct {
	notBefore, notAfter time.Time
	issued              *metav1.Time // by this cluster's clock; nil once a renewal has begun, which has its own backoff
}

func (v validity) lifetime() time.Duration { return v.notAfter.Sub(v.notBefore) }

// renewalAt delays a renewal until gap after the last one. So renewals never follow each other closely, even if this
// host's clock is months ahead, or if the CA wants every new certificate replaced.
func (v validity) renewalAt(at time.Time, gap time.Duration) time.Time {
	if v.issued == nil {
		return at
	}
	return latest(at, v.issued.Add(gap))
}

// renewalTime returns the time that the CA suggests, but never one close to expiry. It returns false without a
// suggestion.
func (hint renewalHint) renewalTime(v validity) (time.Time, bool) {
	margin := v.lifetime() / 10
	at := earliest(hint.renewAt, v.notAfter.Add(-margin))
	return v.renewalAt(at, exponential(minGap, margin, hint.dueOnArrival)), !hint.renewAt.IsZero()
}

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// exponential returns the delay after a number of consecutive failures. Without failures, it is the first delay.
func exponential(first, limit time.Duration, failures int32) time.Duration {
	return backoff.Exponential{First: first, Max: limit}.Delay(max(int(failures), 1))
}
