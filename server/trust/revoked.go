package trust

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
)

// A removed server still has its certificate and the CA's key. The others refuse its name, which stops a server that
// does not know of its removal. Against an attacker who has the key, only a rotation of the CA helps.

// Revoke makes a server's certificates invalid.
func Revoke(tx *state.Txn, name string) {
	stored, ok := storedAuthority(tx)
	if !ok || slices.Contains(stored.Spec.Revoked, name) {
		return
	}
	after := stored.DeepCopy()
	after.Spec.Revoked = append(after.Spec.Revoked, name)
	tx.Update(after)
}

// MayServe returns peers.ErrNotAdmitted for the name of a server whose certificates were revoked.
func (t *Trust) MayServe(name string) error {
	if stored, ok := storedAuthority(t.Store.View()); ok && slices.Contains(stored.Spec.Revoked, name) {
		return peers.ErrNotAdmitted
	}
	return nil
}

// UnlessRevoked refuses requests with a removed server's certificate.
func (t *Trust) UnlessRevoked(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			subject := r.TLS.VerifiedChains[0][0].Subject
			if slices.Contains(subject.Organization, pki.GroupServers) && t.MayServe(subject.CommonName) != nil {
				w.Header().Set("Connection", "close")
				http.Error(w, peers.ErrNotAdmitted.Error(), http.StatusGone)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// siftEvery is how often raft's connections are checked. They last as long as both servers do, and TLS looks at a
// certificate only during the handshake.
const siftEvery = 5 * time.Second

// keepSifting calls SiftPeers regularly until ctx ends.
func (t *Trust) keepSifting(ctx context.Context) error {
	for {
		select {
		case <-time.After(siftEvery):
			t.SiftPeers()
		case <-ctx.Done():
			return nil
		}
	}
}

// SiftPeers closes Raft's connections to removed servers. It also closes at most one connection whose certificate is
// due for renewal, which Raft reopens with current certificates. Closing all of those at once could silence a leader
// long enough to cost it the leadership.
func (t *Trust) SiftPeers() {
	now := time.Now()
	replaced := false
	t.Streams.Sift(func(conn net.Conn) (keep bool) {
		secure, ok := conn.(*tls.Conn)
		if !ok || len(secure.ConnectionState().VerifiedChains) == 0 {
			return true
		}
		chain := secure.ConnectionState().VerifiedChains[0]
		if t.MayServe(chain[0].Subject.CommonName) != nil {
			return false
		}
		if replaced || t.Self.Worth(chain, now) == pki.WorthAll {
			return true
		}
		replaced = true
		return false
	})
}
