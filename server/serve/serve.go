// Package serve serves TLS connections. One port carries raft, agents and HTTP, and a connection ends when its
// certificate is no longer good. Start at Port.
package serve

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/server/pki"
)

// drain is how long responses may take to finish when the process stops. All requests are cancelled at once, so this
// covers only their last bytes. A longer time would be spent on idle connections: an HTTP/2 connection may linger for a
// second after its last request, and one that has sent no request yet for five.
const drain = 300 * time.Millisecond

// headTimeout bounds how long a client may take for the header of a request.
const headTimeout = 10 * time.Second

// TLS serves web on listener, with web's TLS configuration, until ctx ends.
func TLS(ctx context.Context, web *http.Server, listener net.Listener, log *slog.Logger) error {
	return On(ctx, web, tls.NewListener(listener, web.TLSConfig.Clone()), log)
}

// On serves web on a listener of TLS connections until ctx ends.
func On(ctx context.Context, web *http.Server, listener net.Listener, log *slog.Logger) error {
	web.ReadHeaderTimeout = headTimeout
	web.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug) // failed handshakes are the client's problem
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := web.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve on %s: %w", listener.Addr(), err)
		}
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), drain)
		defer cancel()
		if err := web.Shutdown(stopping); err != nil {
			return web.Close()
		}
		return nil
	})
	return g.Wait()
}

// Only refuses clients without a certificate of one of the groups.
func Only(next http.Handler, groups ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
			http.Error(w, "bring a certificate of this cluster: the kubeconfig holds one", http.StatusUnauthorized)
			return
		}
		for _, group := range r.TLS.VerifiedChains[0][0].Subject.Organization {
			if slices.Contains(groups, group) {
				next.ServeHTTP(w, r)
				return
			}
		}
		http.Error(w, "this is for "+strings.Join(groups, " and ")+" only", http.StatusForbidden)
	})
}

// Judge decides whether a connection may stay open, based on the chain verified in its handshake.
type Judge func(chain []*x509.Certificate, now time.Time) pki.Worth

// Current closes connections whose certificate is due for renewal, since TLS checks a certificate only during the
// handshake. Nodes and servers renew theirs halfway through its lifetime, and when the CA is rotated. From then on,
// each response asks them to reconnect, so that they present the new certificate. Requests with an invalid certificate
// are refused.
func Current(next http.Handler, worth Judge) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			chain := r.TLS.VerifiedChains[0]
			switch worth(chain, time.Now()) {
			case pki.WorthNothing:
				w.Header().Set("Connection", "close")
				why := "the certificate has expired, or its CA is no longer trusted"
				http.Error(w, why, http.StatusUnauthorized)
				return
			case pki.WorthRenewing:
				groups := chain[0].Subject.Organization
				if slices.Contains(groups, pki.GroupNodes) || slices.Contains(groups, pki.GroupServers) {
					w.Header().Set("Connection", "close")
				}
			}
		}
		next.ServeHTTP(w, r)
	})
}
