// Package serve runs HTTPS servers for servers and agents. It checks client certificates, and closes a connection when
// its certificate is no longer valid.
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
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/pki"
)

// drainTimeout is how long responses may take to finish when the process stops. All requests are cancelled together, so
// this covers only their last bytes. A longer timeout would only wait for idle connections. An HTTP/2 connection may
// linger for a second after its last request, and for five seconds if it has sent no request yet.
const drainTimeout = 300 * time.Millisecond

// readHeaderTimeout bounds how long a client may take to send a request's header.
const readHeaderTimeout = 10 * time.Second

// TLS runs server on listener, with the server's TLS configuration, until ctx is done.
func TLS(ctx context.Context, server *http.Server, listener net.Listener, log *slog.Logger) error {
	return HTTP(ctx, server, tls.NewListener(listener, server.TLSConfig.Clone()), log)
}

// HTTP runs server on a listener of TLS connections until ctx is done. It modifies server.
func HTTP(ctx context.Context, server *http.Server, listener net.Listener, log *slog.Logger) error {
	server.ReadHeaderTimeout = readHeaderTimeout
	server.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug) // failed handshakes are the client's problem
	server.Handler = logPanics(server.Handler, log)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve on %s: %w", listener.Addr(), err)
		}
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
		defer cancel()
		if err := server.Shutdown(shutdownCtx); err != nil {
			return server.Close()
		}
		return nil
	})
	return g.Wait()
}

// logPanics logs a bug in a handler as an error. The server's own log has too low a level.
func logPanics(next http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			reason := recover()
			if reason == nil {
				return
			}
			if reason != http.ErrAbortHandler {
				log.Error("request panicked", "path", r.URL.Path, "err", reason, "stack", string(debug.Stack()))
			}
			panic(http.ErrAbortHandler)
		}()
		next.ServeHTTP(w, r)
	})
}

// RequireGroups rejects clients whose certificate is not in one of the groups.
func RequireGroups(next http.Handler, groups ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
			http.Error(w, "a client certificate of this cluster is required: "+
				"use the one in the kubeconfig", http.StatusUnauthorized)
			return
		}
		for _, group := range r.TLS.VerifiedChains[0][0].Subject.Organization {
			if slices.Contains(groups, group) {
				next.ServeHTTP(w, r)
				return
			}
		}
		http.Error(w, "access is restricted to "+strings.Join(groups, " and "), http.StatusForbidden)
	})
}

// CertChecker decides whether a connection may stay open, based on the chain verified in its handshake.
type CertChecker func(chain []*x509.Certificate, now time.Time) pki.CertStatus

// RequireCurrentCertificate closes connections whose certificate is due for renewal, since TLS checks a certificate
// only during the handshake. Nodes and servers renew a certificate halfway through its lifetime, and when the CA is
// rotated. From then on, each response asks them to reconnect, so that they present the new certificate. Requests with
// an invalid certificate are rejected.
func RequireCurrentCertificate(next http.Handler, check CertChecker) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			chain := r.TLS.VerifiedChains[0]
			switch check(chain, time.Now()) {
			case pki.CertInvalid:
				w.Header().Set("Connection", "close")
				message := "the certificate has expired, or its CA is no longer trusted"
				http.Error(w, message, http.StatusUnauthorized)
				return
			case pki.CertDueForRenewal:
				groups := chain[0].Subject.Organization
				if slices.Contains(groups, pki.GroupNodes) || slices.Contains(groups, pki.GroupServers) {
					w.Header().Set("Connection", "close")
				}
			}
		}
		next.ServeHTTP(w, r)
	})
}
