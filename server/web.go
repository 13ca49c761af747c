package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/link/calls"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/server/serve"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// web returns an HTTP server for the API, which includes this server's metrics. It serves one listener.
func (s *server) web() *http.Server {
	handler := http.NewServeMux()
	handler.Handle("/", s.api)
	if s.cfg.ForgeHookSecret != "" {
		handler.Handle("POST /hooks/forge", &forge.Hook{SecretFile: s.cfg.ForgeHookSecret, Look: s.askToLook})
	}
	if s.cfg.Git.Repo == gitsync.Own {
		handler.Handle(githost.Path, s.repository)
	}
	return &http.Server{
		Handler:   serve.Current(s.trust.UnlessRevoked(handler), s.self.Worth),
		TLSConfig: s.self.ServerTLS(),
	}
}

// serve serves agents, other servers and HTTP on listener until ctx ends.
func (s *server) serve(ctx context.Context, listener net.Listener) error {
	web := s.web()
	agents := func(ctx context.Context, conn *tls.Conn) { calls.Serve(ctx, conn, web.Handler, s.log) }
	config := s.self.ServerTLSWith(calls.Protocol, s.trust.MayServe, raftlog.Protocols()...)
	port := serve.NewPort(listener, config, s.streams, agents)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.api.Run(ctx) })
	g.Go(func() error { return port.Run(ctx) })
	g.Go(func() error { return serve.On(ctx, web, port, s.log) })
	return g.Wait()
}

// agents returns an HTTP transport that reaches agents at https://<node name>. It connects to the address that the node
// reported, and checks that the certificate there has the node's name.
func (s *server) agents() http.RoundTripper {
	return &http.Transport{DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		node, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, fmt.Errorf("reach an agent: %w", err)
		}
		at, err := api.AgentAddress(s.store.View(), node)
		if err != nil {
			return nil, err
		}
		config := s.self.ClientTLS()
		config.ServerName = pki.NodeHost(node)
		dialer := tls.Dialer{Config: config}
		return dialer.DialContext(ctx, network, at)
	}}
}

// ready returns nil if this server has the cluster's current state, or an error that says why not. During log replay,
// the Cluster appears long before all Pods do, so a reader would conclude that the missing Pods were deleted. Agents
// switch away from a server that is not ready, because without a leader its state may be stale.
func (s *server) ready() error {
	unread := s.members.Unread.Load()
	switch {
	case !s.peers.Complete.Load():
		return errors.New("the log is being replayed")
	case unread != nil:
		return fmt.Errorf("a new cluster begins with the first manifests: %s", unread.Error)
	case tables.Cluster(s.store.View()) == nil:
		return errors.New("the cluster is not known yet: the repository has not been read")
	}
	return s.peers.CheckLeader()
}

// letIn admits a machine with a token. A new server also learns which repository the cluster follows.
func (s *server) letIn(ctx context.Context, req link.JoinRequest, from netip.Addr) (link.Membership, error) {
	m, err := s.gate.Join(ctx, req, from)
	if err == nil && req.Server != nil {
		m.Repo, err = s.cfg.Git.Location()
		m.Branch = s.cfg.Git.Branch
		m.Path = s.cfg.Git.Path
	}
	return m, err
}

// certifyService adds the names and the address of the Service default/kubernetes to this server's certificate, because
// Pods use them to reach the API.
func (s *server) certifyService(ctx context.Context) error {
	known := func(r state.Reader) bool { return tables.Cluster(r) != nil }
	if err := s.store.Await(ctx, known); err != nil {
		return err
	}
	hosts := []string{
		"kubernetes",
		"kubernetes.default",
		"kubernetes.default.svc",
		"kubernetes.default.svc.cluster.local",
	}
	services, err := kube.ServiceRange(tables.Cluster(s.store.View()))
	if err == nil { // the controllers report an invalid range
		hosts = append(hosts, services.Addr().Next().String())
	}
	s.self.Also(hosts...)
	return nil
}
