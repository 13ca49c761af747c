package certificates

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// A failed attempt is retried after retryMin; the delay then doubles up to retryMax. That gives five attempts in
	// the first hour, which is Let's Encrypt's limit for one host.
	retryMin = 2 * time.Minute
	retryMax = 24 * time.Hour
	// An unavailable authority is retried after outageMin; the delay then doubles up to outageMax.
	outageMin = time.Minute
	outageMax = time.Hour
	// changeRest is the minimum delay between two attempts if the hosts or the authority have changed; moveRest is the
	// minimum if the hosts' DNS records have. They keep frequent changes from using up the rate limits.
	changeRest = time.Minute
	moveRest   = 15 * time.Minute
	// patience is how long to wait for a host's DNS record to appear. After that, the authority is asked anyway: it may
	// see a record that this machine's DNS server does not.
	patience = 24 * time.Hour
	// stagingTries is the number of failures after which certificates no longer wait for the staging authority.
	stagingTries = 4
)

// action is what to do for a certificate.
type action int

const (
	nothing  action = iota
	rehearse        // ask the staging authority, whose certificate is thrown away
	request
)

// task holds a certificate and the state that decides its next action. Its methods are pure.
type task struct {
	*object.Certificate
	settings *object.CertificatesSpec // nil if no authority may be asked
	account  *object.CertificateAccount
	staging  *object.CertificateAccount
}

func taskOf(r state.Reader, c *object.Certificate) *task {
	t := &task{Certificate: c}
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.Certificates != nil {
		t.settings = cluster.Spec.Certificates
		t.account = accountAt(r, t.settings.Authority)
		t.staging = accountAt(r, t.settings.Rehearsal())
	}
	return t
}

// accountAt returns the account at an authority, nil if there is none yet.
func accountAt(r state.Reader, directory string) *object.CertificateAccount {
	account, _ := state.Get[*object.CertificateAccount](r, state.Key{Name: object.AccountName(directory)})
	return account
}

// due returns when the certificate next needs attention. It returns false if it needs none until something changes.
func (t *task) due() (at time.Time, ever bool) {
	if t.settings == nil || len(t.Spec.Hosts) == 0 {
		return time.Time{}, false
	}
	if t.good() {
		at = t.renewal()
	}
	return latest(at, t.free(), heldUntil(t.accountFor(t.wants()), t.settings)), true
}

// good reports whether the configured authority has issued a certificate for all hosts, even an expired one.
func (t *task) good() bool {
	return t.Status.Until != nil && t.Status.Authority == t.settings.Authority && covers(t.Status.For, t.Spec.Hosts)
}

func covers(has, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(host string) bool { return !slices.Contains(has, host) })
}

// renewal returns when to renew the certificate: after two thirds of its lifetime, as authorities recommend. Jitter of
// up to a thirtieth of the lifetime brings that forward, so certificates issued together are not renewed together. A
// renewal never closely follows the last attempt, even if this machine's clock is months ahead.
func (t *task) renewal() time.Time {
	life := t.Status.Until.Sub(t.Status.From.Time)
	return latest(t.Status.Until.Add(-life/3-t.spread(life/30)), t.Status.Tried.Add(life/10))
}

// spread returns jitter: a fraction of d that differs between certificates but is the same on every server.
func (t *task) spread(d time.Duration) time.Duration {
	h := fnv.New32a()
	fmt.Fprint(h, t.Namespace, "/", t.Name, t.Status.Failures)
	return time.Duration(float64(d) * float64(h.Sum32()%1000) / 1000)
}

// free returns the earliest time to retry after a failure. That can be before RetryAt if the hosts or the authority
// have changed, or if the hosts' DNS records may have.
func (t *task) free() time.Time {
	s := &t.Status
	switch {
	case s.RetryAt == nil:
		return time.Time{}
	case !slices.Equal(s.TriedFor, t.subject()):
		return s.Tried.Add(changeRest)
	case len(s.Places) > 0 && s.Tried.Add(moveRest).Before(s.RetryAt.Time):
		return s.Tried.Add(moveRest)
	}
	return s.RetryAt.Time
}

// subject identifies a request: its hosts, followed by the authority.
func (t *task) subject() []string { return append(slices.Clone(t.Spec.Hosts), t.settings.Authority) }

// wants returns the next step towards a certificate: a rehearsal or the real request.
func (t *task) wants() action {
	stagingIsAway := t.staging != nil && t.staging.Status.Failures >= stagingTries
	if t.settings.Rehearsal() == "" || stagingIsAway || covers(t.Status.Rehearsed, t.Spec.Hosts) {
		return request
	}
	return rehearse
}

// accountFor returns the account that an action needs, nil if there is none yet.
func (t *task) accountFor(a action) *object.CertificateAccount {
	if a == rehearse {
		return t.staging
	}
	return t.account
}

// heldUntil returns when an account's authority may be asked again. It returns the zero time, meaning now, if there is
// no backoff or if the contact has changed: the old contact may have caused the refusal.
func heldUntil(account *object.CertificateAccount, settings *object.CertificatesSpec) time.Time {
	if account == nil || account.Status.RetryAt == nil || account.Spec.Contact != settings.Contact {
		return time.Time{}
	}
	return account.Status.RetryAt.Time
}

// next returns the action to take now. If that is nothing, it also returns a message for users. led holds the results
// of the hosts' DNS lookups.
func (t *task) next(led places, now time.Time) (do action, message string) {
	if at, ever := t.due(); !ever || now.Before(at) {
		return nothing, t.Status.Message
	}
	s := &t.Status
	waitsSince := t.CreationTimestamp.Time
	if s.Tried != nil {
		waitsSince = s.Tried.Time
	}
	if len(led.missing) > 0 && now.Before(waitsSince.Add(patience)) {
		return nothing, strings.Join(led.missing, ", ") + noRecord
	}
	sameSubject := slices.Equal(s.TriedFor, t.subject())
	samePlaces := led.unsure || slices.Equal(s.Places, led.found)
	if s.RetryAt != nil && now.Before(s.RetryAt.Time) && sameSubject && samePlaces {
		return nothing, s.Message
	}
	do = t.wants()
	switch account := t.accountFor(do); {
	case account == nil:
		return nothing, s.Message // the next round creates the account
	case account.Status.URL == "":
		return nothing, account.Status.Message
	}
	return do, ""
}

const noRecord = " has no DNS record yet: make one that leads to this cluster, and the certificate follows"

// retryAfter returns the backoff after a number of consecutive failures. Short-lived certificates are retried more
// often than long-lived ones.
func (t *task) retryAfter(failures int32) time.Duration {
	most := retryMax
	if t.Status.Until != nil {
		most = min(most, t.Status.Until.Sub(t.Status.From.Time)/10)
	}
	wait := min(doubled(retryMin, failures), max(most, retryMin))
	return wait + t.spread(wait/10)
}

// doubled returns first, doubled for each failure after the first one.
func doubled(first time.Duration, failures int32) time.Duration {
	const enough = 16 // doublings: exceeds every cap, but cannot overflow
	return first << min(max(failures-1, 0), enough)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
