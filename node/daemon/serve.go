package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"syscall"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/internal/serve"
	"github.com/mainstay-cluster/mainstay/node/build"
	"github.com/mainstay-cluster/mainstay/node/features"
	"github.com/mainstay-cluster/mainstay/node/logs"
	"github.com/mainstay-cluster/mainstay/node/session"
)

// agentPort is where servers and monitoring find an agent, unless another process uses it.
const agentPort = 7444

// listen listens on agentPort, or on any free port if agentPort is taken. The agent reports its port to the servers.
func listen(ip netip.Addr) (net.Listener, error) {
	for _, port := range []uint16{agentPort, 0} {
		l, err := net.Listen("tcp", netip.AddrPortFrom(ip, port).String())
		switch {
		case err == nil:
			return l, nil
		case errors.Is(err, syscall.EADDRNOTAVAIL):
			return nil, fmt.Errorf("%s is not an address of this host: set one with --node-ip", ip)
		case !errors.Is(err, syscall.EADDRINUSE):
			return nil, fmt.Errorf("listen for servers: %w", err)
		}
	}
	return nil, fmt.Errorf("listen for servers: no port of %s is free", ip)
}

// probeAgentPort reports whether the host at ip accepts or refuses a connection to the agent's port. See
// firewall.Config.TCPProbe.
func probeAgentPort(ctx context.Context, ip netip.Addr) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(ip, agentPort).String())
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	conn.Close()
	return true
}

// newHandler serves metrics to all, logs and sessions to servers, and a volume or a built image to the node that it is
// copied to.
func newHandler(config *features.Config, metrics http.Handler) http.Handler {
	handler := http.NewServeMux()
	output := serve.RequireGroups(logs.Handler(config.Runtime, config.Sessions, config.DeletedLogs), pki.GroupServers)
	handler.Handle("GET "+nodeproto.PathLogs, output)
	handler.Handle("GET "+podlog.AgentPath, output)
	handler.Handle(nodeproto.PathSessions, serve.RequireGroups(config.Sessions, pki.GroupServers))
	relay := serve.RequireGroups(http.HandlerFunc(session.ServeRelay), pki.GroupServers)
	handler.Handle("POST "+nodeproto.PathRelay+"{address}", relay)
	handler.Handle("POST "+nodeproto.PathTransfers, config.Tasks)
	handler.Handle("GET "+build.PathImages, config.Builds)
	buildLogs := serve.RequireGroups(http.HandlerFunc(config.Builds.ServeLog), pki.GroupServers)
	handler.Handle("GET "+nodeproto.PathBuildLogs, buildLogs)
	for _, path := range nodeproto.MetricsPaths() {
		handler.Handle("GET "+path, metrics)
	}
	handler.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	return handler
}

// serve serves the agent's port until ctx is done.
func (n *Node) serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	httpServer := &http.Server{
		Handler:   serve.RequireCurrentCertificate(handler, n.Identity.CertStatus),
		TLSConfig: n.Identity.ServerTLS(),
	}
	return serve.TLS(ctx, httpServer, listener, n.Log)
}
