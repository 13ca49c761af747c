package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/api/rbac"
	"github.com/mainstay-cluster/mainstay/state"
)

// ticket remembers the decisions that the answer to one request relies on, and ends the request when one of them
// changes. It is checked before each write to the client. The policy is then at least as new as the data, so nobody
// sees any part of the commit that takes their right away. Safe for concurrent use.
type ticket struct {
	api    *API
	cancel context.CancelCauseFunc // ends the request

	mu      sync.Mutex
	id      Identity
	decided map[Access]bool // nil until the first decision
	policy  *rbac.Policy    // the policy under which decided is known to hold
	version state.Version   // of the store at the last check
	expiry  *time.Timer     // nil if the credentials do not expire
	values  *Access         // the access by which the caller sees a Secret's values, if any
	ended   error           // why the caller may not get the rest of the answer
	audited bool            // the audit log has this request's refusal
}

type ticketKey struct{}

// ticketOf returns the ticket of a request, for the caller that the request has now.
func (a *API) ticketOf(r *http.Request) *ticket {
	t := r.Context().Value(ticketKey{}).(*ticket) // ServeHTTP gives every request one
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.decided == nil {
		t.id = callerOf(r)
	}
	return t
}

// may reports whether the caller has the access. The answer holds for as long as the request lasts.
func (t *ticket) may(access Access) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.decided == nil {
		t.open()
	}
	allowed, known := t.decided[access]
	if !known {
		allowed = decide(t.policy, t.id, access)
		t.decided[access] = allowed
	}
	return allowed
}

// maySeeValues reports whether the caller is a program with a rule that names the Secrets of the access.
func (t *ticket) maySeeValues(access Access) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	named := t.id.ServiceAccount && isSecret(access) && t.decided[access] && t.policy.AllowsValues(t.id.user(), access)
	if named {
		t.values = &access
	}
	return named
}

// open starts to watch over the request. The caller holds t.mu.
func (t *ticket) open() {
	t.decided = map[Access]bool{}
	t.api.tickets.Store(t, nil) // first, so that runTickets cannot miss a change of the policy
	t.policy = t.api.policy()
	if !t.id.Expires.IsZero() {
		t.expiry = time.AfterFunc(time.Until(t.id.Expires), func() { _ = t.check() }) // check ends the request
	}
}

// close is called when the request has been answered.
func (t *ticket) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.decided != nil {
		t.api.tickets.Delete(t)
	}
	if t.expiry != nil {
		t.expiry.Stop()
	}
}

// check ends the request and returns the reason if the caller's credentials have ended or a decision has changed. A
// nil ticket always passes.
func (t *ticket) check() error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended == nil && t.decided != nil {
		if t.ended = t.review(); t.ended != nil {
			t.cancel(t.ended)
		}
	}
	return t.ended
}

// reason returns the error with which check has ended the request, or nil.
func (t *ticket) reason() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ended
}

// review returns why the request must end, or nil. The caller holds t.mu.
func (t *ticket) review() error {
	if t.expiry != nil && !time.Now().Before(t.id.Expires) {
		return apierrors.NewUnauthorized("the credentials of " + t.id.Name + " have expired")
	}
	view := t.api.Store.View()
	if view.Version == t.version {
		return nil
	}
	t.version = view.Version
	if t.id.Revoked != nil && t.id.Revoked(view) {
		return apierrors.NewUnauthorized("the credentials of " + t.id.Name + " have been revoked")
	}
	if policy := t.api.policy(); policy != t.policy {
		t.policy = policy
		return t.changedDecision()
	}
	return nil
}

// changedDecision returns an error if a decision no longer holds. If the caller has only gained rights, the error
// makes a client list again. The caller holds t.mu.
func (t *ticket) changedDecision() (err error) {
	if t.values != nil && !t.policy.AllowsValues(t.id.user(), *t.values) {
		return t.lost()
	}
	for access, before := range t.decided {
		switch now := decide(t.policy, t.id, access); {
		case before && !now:
			return t.lost()
		case now && !before:
			err = expired("the rights of " + t.id.Name + " have changed: list again")
		}
	}
	return err
}

// lost names no right, because the ticket may hold decisions about objects that the caller has not seen.
func (t *ticket) lost() error {
	return forbidden(fmt.Sprintf("User %q has lost a right that this request needs", t.id.Name))
}

// interrupt tells the client why its ticket has ended. Of answers that have begun, only a watch can carry the reason.
func (a *API) interrupt(w *response, r *http.Request, reason error) {
	w.ticket = nil
	a.auditError(r, reason)
	switch {
	case w.code == 0:
		clear(w.Header()) // they may describe the answer that is withheld
		a.refuse(w, r, reason)
	case w.code == http.StatusOK && accessOf(r).Verb == "watch" && w.Header().Get("Content-Encoding") == "":
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeWait)) // not always supported
		event := map[string]any{"type": "ERROR", "object": statusOf(reason)}
		_ = json.NewEncoder(w).Encode(event) // an error means that the client has disconnected
	}
}

// ticketPause is the least time between two checks of all tickets. It delays only the end of streams that are silent.
const ticketPause = 100 * time.Millisecond

// runTickets checks the open requests after changes of the store, until ctx ends.
func (a *API) runTickets(ctx context.Context) error {
	for ctx.Err() == nil {
		version := a.Store.View().Version
		a.policy() // releases the old snapshot, even without requests
		for t := range a.tickets.Range {
			_ = t.(*ticket).check() // check ends the request
		}
		select {
		case <-time.After(ticketPause):
		case <-ctx.Done():
		}
		_, _ = a.Store.Wait(ctx, version+1) // it fails only when ctx ends
	}
	return nil
}

// policyCache holds the policy of the newest snapshot. The zero value is ready to use.
type policyCache struct {
	mu     sync.Mutex
	view   *state.Snapshot // guarded by mu
	policy *rbac.Policy    // guarded by mu
}

// policy returns the current policy. It is the same pointer until a role or binding changes.
func (a *API) policy() *rbac.Policy {
	p := &a.policies
	p.mu.Lock()
	defer p.mu.Unlock()
	view := a.Store.View()
	if p.view == nil || view != p.view && !rbac.Unchanged(view, p.view) {
		p.policy = rbac.New(view)
	}
	p.view = view
	return p.policy
}
