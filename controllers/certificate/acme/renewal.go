package acme

import (
	"bytes"
	"context"
	"errors"
	"hash/fnv"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// How often a CA is asked for renewal information. The values follow RFC 9773, 4.3.
const (
	pollDefault = 6 * time.Hour // used if there is no Retry-After; also caps the error backoff
	pollMin     = time.Minute
	pollMax     = 24 * time.Hour
)

// ErrNoRenewalInfo means that a CA does not offer renewal information, or has none for a certificate.
var ErrNoRenewalInfo = errors.New("the CA has no renewal information")

// RenewalInfo is the window in which a CA wants a certificate to be renewed (RFC 9773). For a revoked certificate, the
// window is in the past.
type RenewalInfo struct {
	Start, End  time.Time
	Explanation string        // a URL; may be ""
	RetryAfter  time.Duration // when to ask again; 0 if the CA does not say
}

// renewalHint is the CA's renewal advice for one certificate. It is not stored: a new leader asks again.
type renewalHint struct {
	chain    []byte    // the certificate that the hint applies to
	renewAt  time.Time // zero until the CA has suggested a window
	pollAt   time.Time
	failures int32 // consecutive requests that failed
	// dueOnArrival counts the consecutive certificates that were already due for renewal at their first poll.
	dueOnArrival int32
}

// updated applies a CA's response about chain to the hint, and returns the result. After an error, the previous window
// stays in effect.
func (hint renewalHint) updated(chain []byte, info RenewalInfo, err error, now time.Time) renewalHint {
	if !bytes.Equal(hint.chain, chain) {
		hint = renewalHint{chain: chain, dueOnArrival: hint.dueOnArrival}
	}
	switch {
	case errors.Is(err, ErrNoRenewalInfo):
		hint.pollAt = now.Add(pollDefault)
		return hint
	case err != nil:
		hint.failures++
		hint.pollAt = now.Add(min(max(exponential(pollMin, pollDefault, hint.failures), info.RetryAfter), pollMax))
		return hint
	}
	isFirst := hint.renewAt.IsZero()
	hint.renewAt = pickRenewalTime(info, chain)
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
func pickRenewalTime(info RenewalInfo, chain []byte) time.Time {
	h := fnv.New32a()
	h.Write(chain)
	return info.Start.Add(info.End.Sub(info.Start) / 1000 * time.Duration(h.Sum32()%1000))
}

// pollDue returns when to poll for the certificate's renewal information. It returns false if the certificate is
// missing, unused or expired.
func (t *task) pollDue(now time.Time) (at time.Time, scheduled bool) {
	if t.settings == nil || len(t.Spec.Hosts) == 0 || !t.isIssued() || now.After(t.Status.NotAfter.Time) {
		return time.Time{}, false
	}
	return t.hint.pollAt, true
}

// pollRenewalInfo fetches renewal information for up to maxConcurrentOrders certificates whose poll is due. It returns
// the time until the next poll.
func (m *manager) pollRenewalInfo(ctx context.Context, now time.Time) (wait time.Duration) {
	wait = maxSleep
	var due []*task
	hints := map[state.Key]renewalHint{} // rebuilt to drop deleted certificates
	view := m.Store.View()
	for c := range state.List[*object.Certificate](view, "") {
		hints[state.KeyOf(c)] = m.hints[state.KeyOf(c)]
		t := m.taskOf(view, c)
		at, scheduled := t.pollDue(now)
		if !scheduled {
			continue
		}
		wait = min(wait, max(at.Sub(now), 0))
		if !at.After(now) && len(due) < maxConcurrentOrders {
			due = append(due, t)
		}
	}
	results := make([]renewalHint, len(due))
	var wg sync.WaitGroup
	for i, t := range due {
		wg.Go(func() { results[i] = m.fetchRenewalHint(ctx, t, hints[state.KeyOf(t.Certificate)]) })
	}
	wg.Wait()
	for i, t := range due {
		hints[state.KeyOf(t.Certificate)] = results[i]
	}
	m.hints = hints
	return wait
}

// fetchRenewalHint asks the CA about one certificate, and returns the hint that replaces last.
func (m *manager) fetchRenewalHint(ctx context.Context, t *task, last renewalHint) renewalHint {
	info, err := m.CA.RenewalInfo(ctx, t.Status.Authority, t.Status.Chain)
	next := last.updated(t.Status.Chain, info, err, time.Now())
	key := state.KeyOf(t.Certificate).String()
	switch {
	case err != nil:
		m.Log.Debug("no renewal information", "certificate", key, "err", err)
	case !next.renewAt.Equal(last.renewAt):
		m.Log.Info("certificate renewal scheduled as the CA suggests",
			"certificate", key, "at", next.renewAt, "explanation", object.OneLine(info.Explanation))
	}
	return next
}
