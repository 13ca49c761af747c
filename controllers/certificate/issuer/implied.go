package issuer

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// A failed attempt is retried after retryFirst; the delay then doubles up to retryMax.
	retryMax = 24 * time.Hour
	// An unavailable CA is retried after outageMin; the delay then doubles up to outageMax.
	outageMin = time.Minute
	outageMax = time.Hour
	// minDelayAfterDNSChange is the minimum delay between two attempts if the hosts' DNS records have changed. It keeps
	// frequent changes from using up the rate limits.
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

// implied holds a certificate of spec.certificates and the state that decides its next action. Its methods are pure.
type implied struct {
	*object.Certificate
	settings *object.CertificatesSpec // nil if no CA is configured
	account  *object.CertificateAccount
	staging  *object.CertificateAccount
	hint     renewalHint
}

func (m *manager) impliedOf(r state.Reader, c *object.Certificate) *implied {
	t := &implied{Certificate: c, hint: m.hintFor(state.KeyOf(c), c.Status.Chain)}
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

// signerAt returns the issuer that spec.certificates implies for one of its CAs.
func (t *implied) signerAt(directory string) *signer {
	spec := certapi.IssuerSpec{ACME: &certapi.ACMEIssuer{Server: directory, Email: t.settings.Contact}}
	return &signer{Issuer: &certapi.Issuer{Spec: spec}, settings: t.settings}
}

func (t *implied) isWanted() bool { return t.settings != nil && len(t.Spec.Hosts) > 0 }

// dueAt returns when a wanted certificate next needs attention.
func (t *implied) dueAt() (at time.Time) {
	if t.isIssued() {
		at = t.renewalTime()
	}
	return latest(at, t.earliestRetry(), accountRetryAt(t.accountFor(t.nextOrder()), t.settings))
}

// isIssued reports whether the configured CA has issued a certificate for all hosts, even an expired one.
func (t *implied) isIssued() bool {
	return t.Status.NotAfter != nil && t.Status.Authority == t.settings.Authority &&
		covers(t.Status.Hosts, t.Spec.Hosts)
}

func covers(have, want []string) bool {
	return !slices.ContainsFunc(want, func(host string) bool { return !slices.Contains(have, host) })
}

// renewalTime returns when to renew the certificate. Without a suggestion of the CA, renewal is due after two thirds of
// the lifetime. Jitter of up to a thirtieth of the lifetime brings that forward, so certificates issued together are
// not renewed together.
func (t *implied) renewalTime() time.Time {
	v := validity{notBefore: t.Status.NotBefore.Time, notAfter: t.Status.NotAfter.Time}
	if t.Status.RetryAt == nil {
		v.issued = t.Status.LastAttempt
	}
	if suggested, ok := t.hint.renewalTime(v); ok {
		return suggested
	}
	before := v.lifetime()/3 + t.jitter(v.lifetime()/30)
	return v.renewalAt(v.notAfter.Add(-before), v.lifetime()/10)
}

// jitter returns a fraction of d that differs between certificates but is the same on every server.
func (t *implied) jitter(d time.Duration) time.Duration {
	h := fnv.New32a()
	fmt.Fprint(h, t.Namespace, "/", t.Name, t.Status.Failures)
	return time.Duration(float64(d) * float64(h.Sum32()%1000) / 1000)
}

// earliestRetry returns the earliest time to retry after a failure. That can be before RetryAt if the hosts or the CA
// have changed, or if the hosts' DNS records may have changed.
func (t *implied) earliestRetry() time.Time {
	s := &t.Status
	switch {
	case s.LastAttempt == nil:
		return time.Time{}
	case s.RetryAt == nil, !slices.Equal(s.LastAttemptFor, t.subject()):
		return s.LastAttempt.Add(minGap)
	case len(s.DNSResults) > 0 && s.LastAttempt.Add(minDelayAfterDNSChange).Before(s.RetryAt.Time):
		return s.LastAttempt.Add(minDelayAfterDNSChange)
	}
	return s.RetryAt.Time
}

// subject identifies a request: its hosts, followed by the CA.
func (t *implied) subject() []string { return append(slices.Clone(t.Spec.Hosts), t.settings.Authority) }

// nextOrder returns the next step towards a certificate: a staging order or the real request.
func (t *implied) nextOrder() action {
	stagingIsDown := t.staging != nil && t.staging.Status.Failures >= maxStagingFailures
	if t.settings.StagingDirectory() == "" || stagingIsDown || covers(t.Status.Validated, t.Spec.Hosts) {
		return actionIssue
	}
	return actionStaging
}

// accountFor returns the account that an action needs, nil if there is none yet.
func (t *implied) accountFor(a action) *object.CertificateAccount {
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
func (t *implied) nextAction(dns dnsResults, now time.Time) (step action, message string) {
	if now.Before(t.dueAt()) {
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
	case account == nil: // the settings have just changed
		return actionNone, s.Message
	case account.Status.URL == "":
		return actionNone, account.Status.Message
	}
	return step, ""
}

const noRecordMessage = " has no DNS record yet: create one that points to this cluster, " +
	"and the certificate will be issued"

// retryAfter returns the backoff after a number of consecutive failures. Short-lived certificates are retried more
// often than long-lived ones.
func (t *implied) retryAfter(failures int32) time.Duration {
	wait := exponential(retryFirst, retryLimit(t.Status.NotBefore, t.Status.NotAfter), failures)
	return wait + t.jitter(wait/10)
}
