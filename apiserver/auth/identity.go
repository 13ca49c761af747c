// Package auth decides who a caller is, and what the caller may do and see.
//
//   - Authenticator.Authenticate turns a client certificate or a bearer token into an Identity.
//   - Authorizer.Authorize checks a request against the RBAC roles, and writes the audit log.
//   - RequestAuthz cancels an open request, such as a watch, when its caller loses a permission.
//   - VisibilityFilter removes from an object what the caller may not see.
//   - ReviewHandler serves TokenReviews, SubjectAccessReviews and their variants.
//
// Package rbac evaluates the rules. Start at Authorizer.Authorize.
package auth

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"net/http"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/rbac"
	"github.com/mainstay-cluster/mainstay/cluster/roles"
	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/state"
)

// These groups have fixed permissions. All other callers have the permissions that roles give them. The name in a
// node's certificate is the name of the node.
const (
	GroupViewers = roles.Viewers      // may read everything, but may not open shells
	GroupServers = "mainstay:servers" // may only use the servers' endpoints and forward the requests of others
	GroupNodes   = "mainstay:nodes"   // may only use the endpoints of internal/nodeproto, for its own node
)

// Identity is the caller of a request, from a bearer token or from the CommonName and Organization of a certificate.
type Identity struct {
	Name   string   `json:"name"`
	Groups []string `json:"groups"`
	// Machine distinguishes machines that have had the same node name. See object.MachineAnnotation.
	Machine string `json:"machine"`
	// ServiceAccount is true for a service account and false for a user.
	ServiceAccount bool `json:"serviceAccount,omitempty"`

	// Expires is when the credentials expire. The caller's open streams are closed at that time. Zero means never.
	Expires time.Time `json:"-"`
	// Revoked reports whether the credentials have been revoked. While a stream is open, it is called after changes
	// of the store, so it must be cheap. It may be nil.
	Revoked func(view state.Reader) bool `json:"-"`

	// TokenID names the user token that Revoked checks, so that another server can check it too.
	TokenID string `json:"-"`

	// Claims holds the claims of a service account token. It is nil for other callers.
	Claims *serviceaccount.Claims `json:"-"`
}

func (id Identity) rbacUser() rbac.User { return rbac.User{Name: id.Name, Groups: id.Groups} }

// IsNodeOrServer reports whether the caller is a server or a node. Roles never apply to them.
func (id Identity) IsNodeOrServer() bool { return id.InGroup(GroupServers) || id.InGroup(GroupNodes) }

// InGroup reports whether the caller is a member of a group.
func (id Identity) InGroup(group string) bool { return slices.Contains(id.Groups, group) }

// certificateIdentity returns the caller of a request. Only certificates that TLS has verified count.
func certificateIdentity(r *http.Request) (Identity, bool) {
	if id, ok := Forwarded(r); ok {
		return id, id.Name != ""
	}
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return Identity{}, false
	}
	leaf := r.TLS.VerifiedChains[0][0]
	return Identity{Name: leaf.Subject.CommonName, Groups: leaf.Subject.Organization, Machine: machineOf(leaf)}, true
}

// machineOf returns the ID of the machine that a certificate belongs to. For old certificates, which have no ID, the ID
// is derived from the public key. The renewed certificate then carries the same ID.
func machineOf(leaf *x509.Certificate) string {
	if leaf.Subject.SerialNumber != "" {
		return leaf.Subject.SerialNumber
	}
	sum := sha256.Sum256(leaf.RawSubjectPublicKeyInfo)
	return "key-" + hex.EncodeToString(sum[:10])
}
