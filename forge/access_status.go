package forge

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// tokenExpiryHeader is GitHub's. Other Git hosts do not say in their responses when a token expires.
const tokenExpiryHeader = "GitHub-Authentication-Token-Expiration"

// deniedExpiry is how long a denied operation is reported if it is not tried again, as after its pull request was
// closed. Retries are at most an hour apart.
const deniedExpiry = 2 * time.Hour

// CallStatus is the outcome of the calls to a forge so far.
type CallStatus struct {
	Problem      string // why calls fail, or ""
	FailingSince time.Time
	TokenExpires time.Time // zero if the forge does not say
	TokenSeen    time.Time // when the forge first named TokenExpires
}

// operation is something that a token needs a separate permission for.
type operation int

const (
	opListPulls operation = iota
	opSetStatus
	opComment
	opListChecks
	opAddWebhook
	operationCount
)

// failure is a series of failed calls. It is zero if the last call succeeded.
type failure struct {
	problem     string
	since, last time.Time
}

func (f *failure) add(err error) {
	f.problem, f.last = err.Error(), time.Now()
	f.since = cmp.Or(f.since, f.last)
}

// callRecord holds the outcomes of calls. Safe for concurrent use.
type callRecord struct {
	mu sync.Mutex // guards what follows
	callOutcomes
}

type callOutcomes struct {
	called bool
	outage failure                 // any success ends it
	denied [operationCount]failure // only a success of the same operation ends one
	// notFound is the first subject of each operation that got the status 404 since its last success.
	notFound     [operationCount]string
	tokenExpires time.Time
	tokenSeen    time.Time
}

// Status returns the outcome of the calls so far. called is false if there was none.
func (a *Access) Status() (status CallStatus, called bool) {
	r := &a.calls
	r.mu.Lock()
	defer r.mu.Unlock()
	current := r.outage
	for _, denied := range r.denied {
		if r.outage.problem == "" && time.Since(denied.last) < deniedExpiry {
			current.problem = strings.TrimPrefix(current.problem+"; "+denied.problem, "; ")
			current.since = cmp.Or(current.since, denied.since)
		}
	}
	return CallStatus{
		Problem:      current.problem,
		FailingSince: current.since,
		TokenExpires: r.tokenExpires,
		TokenSeen:    r.tokenSeen,
	}, r.called
}

// ResetStatus forgets the calls so far.
func (a *Access) ResetStatus() {
	a.calls.mu.Lock()
	defer a.calls.mu.Unlock()
	a.calls.callOutcomes = callOutcomes{}
}

// record adds the outcome of an operation. subject is its commit or pull request, or "" if it has none.
func (r *callRecord) record(op operation, subject string, err error) {
	if errors.Is(err, context.Canceled) || errors.As(err, new(*rest.RateLimitError)) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.called = true
	rejected, isRejected := errors.AsType[*rest.RejectedError](err)
	switch {
	case err == nil:
		r.outage, r.denied[op] = failure{}, failure{}
		r.notFound[op] = ""
	case !isRejected, rejected.Status == http.StatusUnauthorized, rejected.IsRedirect():
		r.outage.add(err)
	case rejected.Status == http.StatusForbidden:
		r.denied[op].add(err)
	case rejected.Status == http.StatusNotFound:
		// Forges respond with 404 both for a commit that is gone, and for a repository that the token may not see.
		r.notFound[op] = cmp.Or(r.notFound[op], subject)
		if subject == "" || subject != r.notFound[op] {
			r.denied[op].add(err)
		}
	}
}

// recordToken notes when the token of a successful call expires.
func (r *callRecord) recordToken(header http.Header) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if expires := tokenExpiry(header); !expires.Equal(r.tokenExpires) {
		r.tokenExpires, r.tokenSeen = expires, time.Now()
	}
}

// tokenExpiry returns when the token of a call expires, or the zero time. GitHub uses both forms of time zones.
func tokenExpiry(header http.Header) time.Time {
	for _, zone := range []string{"-0700", "MST"} {
		if expires, err := time.Parse(time.DateTime+" "+zone, header.Get(tokenExpiryHeader)); err == nil {
			return expires
		}
	}
	return time.Time{}
}
