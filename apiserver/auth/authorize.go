package auth

import (
	"net/http"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/apiserver/audit"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/cluster/rbac"
	"github.com/mainstay-cluster/mainstay/state"
)

// Authorizer authorizes requests by the RBAC roles in the store. Safe for concurrent use.
type Authorizer struct {
	Store   *state.Store
	Replica *replica.Replica
	Audit   *audit.Log // may be nil

	policies policyCache
	inFlight sync.Map // set of *RequestAuthz, one per in-flight request that is subject to RBAC
}

// Authorize returns an error unless the caller of r has the access. It records denials and sensitive reads in the
// audit log. If the caller loses the access later, the context of r is canceled and nothing more of the response is
// sent.
func (a *Authorizer) Authorize(r *http.Request, access Access) error {
	id := CallerOf(r)
	if !a.Replica.HasCaughtUp() && !id.InGroup(GroupViewers) && !id.IsNodeOrServer() {
		// While the log is replayed, the store may lack a binding, or have one that was removed long ago.
		if _, err := a.Replica.Consistent(r.Context()); err != nil {
			return err
		}
	}
	if !AuthzOf(r).Allows(access) {
		err := forbiddenError(id, access)
		a.addSessionBinding(r, err, access)
		a.auditDenial(r, access, err)
		return err
	}
	a.auditRead(r, access)
	return nil
}

// Allowed reports whether id has the access now. It records nothing.
func (a *Authorizer) Allowed(id Identity, access Access) bool {
	return isAllowed(a.policy(), id, access)
}

// isAllowed reports whether a policy gives id the access. Every RBAC decision is made here.
func isAllowed(policy *rbac.Policy, id Identity, access Access) bool {
	if id.InGroup(GroupLocalAdmins) {
		return isSession(access)
	}
	permissions := RequiredPermissions(access)
	user := id.rbacUser()
	lacks := func(permission Access) bool {
		return !policy.Allows(user, permission) || IsProxy(permission) && !mayProxy(policy, user, permission)
	}
	return id.Name != "" && !id.IsNodeOrServer() && permissions != nil && !slices.ContainsFunc(permissions, lacks)
}

// mayProxy reports whether a user's permission to get a proxy subresource was granted deliberately. A proxied GET can
// change an application's state, which the author of a read-everything rule does not expect. So a rule must name the
// subresource, or the user must also have the create verb on it, as cluster-admin does.
func mayProxy(policy *rbac.Policy, user rbac.User, access Access) bool {
	create := access
	create.Verb = "create"
	return policy.AllowsExplicitly(user, access) || policy.Allows(user, create)
}

// policyCache holds the policy of the newest snapshot. The zero value is ready to use.
type policyCache struct {
	mu     sync.Mutex
	view   *state.Snapshot // guarded by mu
	policy *rbac.Policy    // guarded by mu
}

// policy returns the current policy. It is the same pointer until a role or binding changes.
func (a *Authorizer) policy() *rbac.Policy {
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
