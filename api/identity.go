package api

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/api/rbac"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/roles"
)

// These groups have fixed rights. All other callers have the rights that roles give them. The name in a node's
// certificate is the name of the node.
const (
	GroupViewers = roles.Viewers      // may read everything, but open no shell
	GroupServers = "mainstay:servers" // may only use the servers' endpoints and forward the requests of others
	GroupNodes   = "mainstay:nodes"   // may only use the endpoints of node/link, for its own node
)

// Identity is the caller of a request, from a bearer token or from the CommonName and Organization of a certificate.
type Identity struct {
	Name   string   `json:"name"`
	Groups []string `json:"groups"`
	// Machine tells machines apart that have had the same node name. See object.MachineAnnotation.
	Machine string `json:"machine"`
	// ServiceAccount is true for a program in a Pod, and false for people.
	ServiceAccount bool `json:"serviceAccount,omitempty"`

	// Expires is when the credentials end, and the caller's open streams with them. Zero means never.
	Expires time.Time `json:"-"`
	// Revoked reports whether the credentials have been withdrawn. While a stream is open, it is called after changes
	// of the store, so it must be cheap. It may be nil.
	Revoked func(view state.Reader) bool `json:"-"`
}

func (id Identity) user() rbac.User { return rbac.User{Name: id.Name, Groups: id.Groups} }

// isMachine reports whether the caller is a server or a node. Roles never apply to them.
func (id Identity) isMachine() bool { return id.in(GroupServers) || id.in(GroupNodes) }

func (id Identity) in(group string) bool { return slices.Contains(id.Groups, group) }

// identify returns the caller of a request. Only certificates that TLS has verified count.
func identify(r *http.Request) (Identity, bool) {
	if id, ok := passed(r); ok {
		return id, id.Name != ""
	}
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return Identity{}, false
	}
	leaf := r.TLS.VerifiedChains[0][0]
	return Identity{Name: leaf.Subject.CommonName, Groups: leaf.Subject.Organization, Machine: machineOf(leaf)}, true
}

// machineOf returns the ID of the machine that a certificate belongs to. Old certificates have no ID, so it is derived
// from their public key. The renewed certificate then carries the same ID.
func machineOf(leaf *x509.Certificate) string {
	if leaf.Subject.SerialNumber != "" {
		return leaf.Subject.SerialNumber
	}
	sum := sha256.Sum256(leaf.RawSubjectPublicKeyInfo)
	return "key-" + hex.EncodeToString(sum[:10])
}

func forbidden(why string) error {
	err := apierrors.NewForbidden(schema.GroupResource{}, "", nil)
	err.ErrStatus.Message = "forbidden: " + why
	return err
}
