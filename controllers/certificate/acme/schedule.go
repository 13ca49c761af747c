package acme

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// A failed attempt is retried after retryMin; the delay then doubles up to retryMax. That gives five attempts in
	// the first hour, which is Let's Encrypt's limit for one host.
	retryMin = 2 * time.Minute
	retryMax = 24 * time.Hour
	// An unavailable CA is retried after outageMin; the delay then doubles up to outageMax.
	outageMin = time.Minute
	outageMax = time.Hour
	// minDelayAfterChange is the minimum delay between two attempts if the hosts or the CA have changed.
	// minDelayAfterDNSChange is the minimum delay if the hosts' DNS records have changed. These delays keep frequent
	// changes from using up the rate limits.
	minDelayAfterChange    = time.Minute
	minDelayAfterDNSChange = 15 * time.Minute
	// dnsRecordTimeout is how long to wait for a host's DNS record to appear. After that, the certificate is ordered
	// anyway, because the CA may see a record that this host's DNS server does not.
	dnsRecordTimeout = 24 * time.Hour
	// maxStagingFailures is the number of failures after which certificates no longer wait for the staging CA.
	maxStagingFailures = 4
)

// action is what to do for a certificate.
type action int

const (
	actionNone    action = iota
	actionStaging        // order from the staging CA, whose certificate is thrown away
	actionIssue
)

// task holds a certificate and the state that decides its next action. Its methods are pure.
type task struct {
	*object.Certificate
	settings *object.CertificatesSpec // nil if no CA is configured
	account  *object.CertificateAccount
	staging  *object.CertificateAccount
	hint     renewalHint // zero until the CA has been asked about the current certificate
}

func (m *manager) taskOf(r state.Reader, c *object.Certificate) *task {
	t := &task{Certificate: c}
	if last := m.hints[state.KeyOf(c)]; bytes.Equal(last.chain, c.Status.Chain) {
		t.hint = last
	}
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.Certificates != nil {
		t.settings = cluster.Spec.Certificates
		t.account = accountAt(r, t.settings.Authority)
		t.staging = accountAt(r, t.settings.StagingDirectory())
	}
	return t
}

// accountAt returns the account at a CA, nil if there is none yet.
func accountAt(r state.Reader, directory string) *object.CertificateAccount {
	account, _ := state.Get[*object.CertificateAccount](r, state.Key{Name: object.AccountName(directory)})
	return account
}

// dueAt returns when the certificate next needs attention. It returns false if there is nothing to do until the
// certificate or the settings change.
func (t *task) dueAt() (at time.Time, scheduled bool) {
	if t.settings == nil || len(t.Spec.Hosts) == 0 {
		return time.Time{}, false
	}
	if t.isIssued() {
		at = t.renewalTime()
	}
	return latest(at, t.earliestRetry(), accountRetryAt(t.accountFor(t.nextOrder()), t.settings)), true
}

// isIssued reports whether the configured CA has issued a certificate for all hosts, even an expired one.
func (t *task) isIssued() bool {
	return t.Status.NotAfter != nil && t.Status.Authority == t.settings.Authority &&
		covers(t.Status.Hosts, t.Spec.Hosts)
}

func covers(have, want []string) bool {
	return !slices.ContainsFunc(want, func(host string) bool { return !slices.Contains(have, host) })
}

// renewalTime returns when to renew the certificate. It follows the CA's suggestion, but never returns a time close to
// expiry. Without a suggestion, renewal is due after two thirds of the lifetime. Jitter of up to a thirtieth of the
// lifetime brings that forward, so certificates issued together are not renewed together.
//
// A renewal never closely follows the last one, even if this host's clock is months ahead, or if the CA wants every new
// certificate replaced.
func (t *task) renewalTime() time.Time {
	lifetime := t.Status.NotAfter.Sub(t.Status.NotBefore.Time)
	at, minGap := t.Status.NotAfter.Add(-lifetime/3-t.jitter(lifetime/30)), lifetime/10
	if suggested := t.hint.renewAt; !suggested.IsZero() {
		at = slices.MinFunc([]time.Time{suggested, t.Status.NotAfter.Add(-lifetime / 10)}, time.Time.Compare)
		minGap = exponential(minDelayAfterChange, minGap, t.hint.dueOnArrival)
	}
	if t.Status.RetryAt != nil { // the renewal has begun, and has its own backoff
		return at
	}
	return latest(at, t.Status.LastAttempt.Add(minGap))
}

// order returns the order for an action.
func (t *task) order(step action) Order {
	o := Order{Account: t.accountFor(step), Hosts: t.Spec.Hosts}
	if step == actionIssue && t.Status.Authority == t.settings.Authority {
		o.Replaces = t.Status.Chain
	}
	return o
}

// jitter returns a fraction of d that differs between certificates but is the same on every server.
func (t *task) jitter(d time.Duration) time.Duration {
	h := fnv.New32a()
	fmt.Fprint(h, t.Namespace, "/", t.Name, t.Status.Failures)
	return time.Duration(float64(d) * float64(h.Sum32()%1000) / 1000)
}

// earliestRetry returns the earliest time to retry after a failure. That can be before RetryAt if the hosts or the CA
// have changed, or if the hosts' DNS records may have changed.
func (t *task) earliestRetry() time.Time {
	s := &t.Status
	switch {
	case s.RetryAt == nil:
		return time.Time{}
	case !slices.Equal(s.LastAttemptFor, t.subject()):
		return s.LastAttempt.Add(minDelayAfterChange)
	case len(s.DNSResults) > 0 && s.LastAttempt.Add(minDelayAfterDNSChange).Before(s.RetryAt.Time):
		return s.LastAttempt.Add(minDelayAfterDNSChange)
	}
	return s.RetryAt.Time
}

// subject identifies a request: its hosts, followed by the CA.
func (t *task) subject() []string { return append(slices.Clone(t.Spec.Hosts), t.settings.Authority) }

// nextOrder returns the next step towards a certificate: a staging order or the real request.
func (t *task) nextOrder() action {
	stagingIsDown := t.staging != nil && t.staging.Status.Failures >= maxStagingFailures
	if t.settings.StagingDirectory() == "" || stagingIsDown || covers(t.Status.Validated, t.Spec.Hosts) {
		return actionIssue
	}
	return actionStaging
}

// accountFor returns the account that an action needs, nil if there is none yet.
func (t *task) accountFor(a action) *object.CertificateAccount {
	if a == actionStaging {
		return t.staging
	}
	return t.account
}

// accountRetryAt returns the earliest time for the next request with an account. It returns the zero time, meaning now,
// if there is no backoff. It also does so if the contact has changed, because the old contact may have caused the
// rejection.
func accountRetryAt(account *object.CertificateAccount, settings *object.CertificatesSpec) time.Time {
	if account == nil || account.Status.RetryAt == nil || account.Spec.Contact != settings.Contact {
		return time.Time{}
	}
	return account.Status.RetryAt.Time
}

// nextAction returns the action to take now. If that is actionNone, it also returns a message for users. dns holds the
// results of the hosts' DNS lookups.
func (t *task) nextAction(dns dnsResults, now time.Time) (step action, message string) {
	if at, scheduled := t.dueAt(); !scheduled || now.Before(at) {
		return actionNone, t.Status.Message
	}
	s := &t.Status
	waitingSince := t.CreationTimestamp.Time
	if s.LastAttempt != nil {
		waitingSince = s.LastAttempt.Time
	}
	if len(dns.missing) > 0 && now.Before(waitingSince.Add(dnsRecordTimeout)) {
		return actionNone, strings.Join(dns.missing, ", ") + noRecordMessage
	}
	sameSubject := slices.Equal(s.LastAttemptFor, t.subject())
	sameAddresses := dns.incomplete || slices.Equal(s.DNSResults, dns.found)
	if s.RetryAt != nil && now.Before(s.RetryAt.Time) && sameSubject && sameAddresses {
		return actionNone, s.Message
	}
	step = t.nextOrder()
	switch account := t.accountFor(step); {
	case account == nil:
		return actionNone, s.Message // the next round creates the account
	case account.Status.URL == "":
		return actionNone, account.Status.Message
	}
	return step, ""
}

const noRecordMessage = " has no DNS record yet: create one that points to this cluster, " +
	"and the certificate will be issued"

// retryAfter returns the backoff after a number of consecutive failures. Short-lived certificates are retried more
// often than long-lived ones.
func (t *task) retryAfter(failures int32) time.Duration {
	limit := retryMax
	if t.Status.NotAfter != nil {
		limit = min(limit, t.Status.NotAfter.Sub(t.Status.NotBefore.Time)/10)
	}
	wait := exponential(retryMin, max(limit, retryMin), failures)
	return wait + t.jitter(wait/10)
}

// exponential returns the delay after a number of consecutive failures. Without failures, it is the first delay.
func exponential(first, limit time.Duration, failures int32) time.Duration {
	return backoff.Exponential{First: first, Max: limit}.Delay(max(int(failures), 1))
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
