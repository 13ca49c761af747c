package nodeapi

import (
	"context"
	"net/http"
	"net/netip"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// maxJoinBodyBytes limits a request without a certificate. A token and a certificate request need far less.
const maxJoinBodyBytes = 16 << 10

// ServeJoin admits a machine that has a join token. It works without a certificate.
func (h *Handler) ServeJoin(w http.ResponseWriter, r *http.Request) error {
	if h.Join == nil {
		return respond.NotFound(r.URL.Path)
	}
	if r.Method != http.MethodPost {
		return respond.MethodNotAllowed("join requests must use POST")
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxJoinBodyBytes)
	if done, err := h.Forwarder.ForwardToLeader(w, r, auth.Identity{}); done {
		return err
	}
	return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.JoinRequest) (any, error) {
		return h.Join(ctx, req, remoteAddr(r))
	})
}

// serveRenew issues a new certificate for the calling node.
func (h *Handler) serveRenew(w http.ResponseWriter, r *http.Request, id auth.Identity) error {
	if h.Renew == nil {
		return respond.NotFound(r.URL.Path)
	}
	return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.RenewRequest) (any, error) {
		return h.Renew(ctx, id.Name, id.Machine, req, remoteAddr(r))
	})
}

// remoteAddr returns the IP address that a request came from, or the zero address if there is none.
func remoteAddr(r *http.Request) netip.Addr {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // zero if it is malformed
	return from.Addr().Unmap()
}
