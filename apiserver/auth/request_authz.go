package auth

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/cluster/rbac"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/state"
)

// RequestAuthz remembers the decisions that the response to one request relies on, and cancels the request when a
// decision changes. The decisions are rechecked before each write to the client, so the policy is always at least as
// new as the data. A caller therefore sees no part of the commit that revokes their permission. Safe for concurrent
// use.
type RequestAuthz struct {
	authorizer *Authorizer
	cancel     context.CancelCauseFunc // cancels the request

	mu           sync.Mutex
	id           Identity
	decisions    map[Access]bool // nil until the first decision
	policy       *rbac.Policy    // the policy under which decisions are known to hold
	version      state.Version   // the store's version at the last check
	expiry       *time.Timer     // nil if the credentials do not expire
	secretAccess []Access        // the accesses that reveal Secret values to the caller
	err          error           // why the request was canceled
	audited      bool            // this request's denial has been written to the audit log
}

type requestAuthzKey struct{}

// Begin attaches a new RequestAuthz to r. The RequestAuthz calls cancel if the client loses a permission. Begin must be
// called before a request is authorized, and the RequestAuthz must be closed afterwards.
func (a *Authorizer) Begin(r *http.Request, cancel context.CancelCauseFunc) (*http.Request, *RequestAuthz) {
	ra := &RequestAuthz{authorizer: a, cancel: cancel}
	return r.WithContext(context.WithValue(r.Context(), requestAuthzKey{}, ra)), ra
}

// AuthzOf returns the RequestAuthz of a request, bound to the request's current caller.
func AuthzOf(r *http.Request) *RequestAuthz {
	ra := r.Context().Value(requestAuthzKey{}).(*RequestAuthz) // Begin gives every request one
	ra.mu.Lock()
	defer ra.mu.Unlock()
	if ra.decisions == nil {
		ra.id = CallerOf(r)
	}
	return ra
}

// Allows reports whether the caller has the access. The decision holds for as long as the request lasts.
func (ra *RequestAuthz) Allows(access Access) bool {
	ra.mu.Lock()
	defer ra.mu.Unlock()
	if ra.decisions == nil {
		ra.startTracking()
	}
	allowed, known := ra.decisions[access]
	if !known {
		allowed = isAllowed(ra.policy, ra.id, access)
		ra.decisions[access] = allowed
	}
	return allowed
}

// allowsSecretValues reports whether the caller is a service account with a rule that explicitly grants access to the
// requested Secrets.
func (ra *RequestAuthz) allowsSecretValues(access Access) bool {
	ra.mu.Lock()
	defer ra.mu.Unlock()
	allowed := ra.id.ServiceAccount && isSecret(access) && ra.decisions[access] &&
		ra.policy.AllowsValues(ra.id.rbacUser(), access)
	if allowed && !slices.Contains(ra.secretAccess, access) {
		ra.secretAccess = append(ra.secretAccess, access)
	}
	return allowed
}

// startTracking registers the request for rechecks. The caller holds ra.mu.
func (ra *RequestAuthz) startTracking() {
	ra.decisions = map[Access]bool{}
	ra.authorizer.inFlight.Store(ra, nil) // first, so that Run cannot miss a change of the policy
	ra.policy = ra.authorizer.policy()
	if !ra.id.Expires.IsZero() {
		ra.expiry = time.AfterFunc(time.Until(ra.id.Expires), func() { _ = ra.Check() }) // Check cancels the request
	}
}

// Close is called when the request has been served.
func (ra *RequestAuthz) Close() {
	ra.mu.Lock()
	defer ra.mu.Unlock()
	if ra.decisions != nil {
		ra.authorizer.inFlight.Delete(ra)
	}
	if ra.expiry != nil {
		ra.expiry.Stop()
	}
}

// Check cancels the request and returns the reason if the caller's credentials are no longer valid or a decision has
// changed. A nil RequestAuthz always passes.
func (ra *RequestAuthz) Check() error {
	if ra == nil {
		return nil
	}
	ra.mu.Lock()
	defer ra.mu.Unlock()
	if ra.err == nil && ra.decisions != nil {
		if ra.err = ra.reauthorize(); ra.err != nil {
			ra.cancel(ra.err)
		}
	}
	return ra.err
}

// Err returns the error with which Check has canceled the request, or nil.
func (ra *RequestAuthz) Err() error {
	ra.mu.Lock()
	defer ra.mu.Unlock()
	return ra.err
}

// reauthorize returns why the request must end, or nil. The caller holds ra.mu.
func (ra *RequestAuthz) reauthorize() error {
	if ra.expiry != nil && !time.Now().Before(ra.id.Expires) {
		return apierrors.NewUnauthorized("the credentials of " + ra.id.Name + " have expired")
	}
	view := ra.authorizer.Store.View()
	if view.Version == ra.version {
		return nil
	}
	ra.version = view.Version
	if ra.id.Revoked != nil && ra.id.Revoked(view) {
		return apierrors.NewUnauthorized("the credentials of " + ra.id.Name + " have been revoked")
	}
	if policy := ra.authorizer.policy(); policy != ra.policy {
		ra.policy = policy
		return ra.changedDecision()
	}
	return nil
}

// changedDecision returns an error if a decision no longer holds. If the caller has only gained permissions, the error
// is a 410, which makes the client relist. The caller holds ra.mu.
func (ra *RequestAuthz) changedDecision() (err error) {
	for _, access := range ra.secretAccess {
		if !ra.policy.AllowsValues(ra.id.rbacUser(), access) {
			return ra.permissionLostError()
		}
	}
	for access, wasAllowed := range ra.decisions {
		switch allowed := isAllowed(ra.policy, ra.id, access); {
		case wasAllowed && !allowed:
			return ra.permissionLostError()
		case allowed && !wasAllowed:
			err = respond.Expired("the permissions of " + ra.id.Name + " have changed: list again")
		}
	}
	return err
}

// permissionLostError names no permission, because the RequestAuthz may hold decisions about objects that the caller
// has not seen.
func (ra *RequestAuthz) permissionLostError() error {
	return respond.Forbidden(fmt.Sprintf("User %q has lost a permission that this request requires", ra.id.Name))
}

// recheckInterval is the minimum time between two checks of all open requests. It only affects how soon idle streams
// are closed.
const recheckInterval = 100 * time.Millisecond

// Run checks the open requests after changes of the store, until ctx is done.
func (a *Authorizer) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		version := a.Store.View().Version
		a.policy() // releases the old snapshot, even without requests
		for ra := range a.inFlight.Range {
			_ = ra.(*RequestAuthz).Check() // Check cancels the request
		}
		backoff.Sleep(ctx, recheckInterval)
		_, _ = a.Store.Wait(ctx, version+1) // it fails only when ctx is done
	}
	return nil
}
