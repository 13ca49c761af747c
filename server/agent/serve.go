package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"syscall"

	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/server/serve"
)

// port is where servers and monitoring find an agent, unless another process uses it.
const port = 7444

// listen listens on the agent's port, or on any free port if that one is taken. The agent reports its port to servers.
func listen(ip netip.Addr) (net.Listener, error) {
	for _, port := range []uint16{port, 0} {
		l, err := net.Listen("tcp", netip.AddrPortFrom(ip, port).String())
		switch {
		case err == nil:
			return l, nil
		case errors.Is(err, syscall.EADDRNOTAVAIL):
			return nil, fmt.Errorf("%s is not an address of this machine: set one with --node-ip", ip)
		case !errors.Is(err, syscall.EADDRINUSE):
			return nil, fmt.Errorf("listen for servers: %w", err)
		}
	}
	return nil, fmt.Errorf("listen for servers: no port of %s is free", ip)
}

// routes serves logs and sessions to servers, and metrics.
func routes(host Host, sessions *session.Manager, metrics http.Handler) http.Handler {
	handler := http.NewServeMux()
	handler.Handle("GET "+link.PathLogs, serve.Only(node.LogHandler(host.Runtime, sessions), pki.GroupServers))
	handler.Handle(link.PathSessions, serve.Only(sessions, pki.GroupServers))
	for _, path := range link.MetricsPaths() {
		handler.Handle("GET "+path, metrics)
	}
	handler.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	return handler
}

// serve serves the agent's port until ctx ends.
func (n *Node) serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	web := &http.Server{Handler: serve.Current(handler, n.Identity.Worth), TLSConfig: n.Identity.ServerTLS()}
	return serve.TLS(ctx, web, listener, n.Log)
}
