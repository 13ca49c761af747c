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

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto/transport"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/serve"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/mux"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// httpServer returns a new HTTP server for the API and this server's metrics. Each listener needs its own.
func (s *server) httpServer() *http.Server {
	handler := http.NewServeMux()
	handler.Handle("/", s.api)
	if s.cfg.ForgeHookSecret != "" {
		handler.Handle("POST "+hosts.WebhookPath,
			&forge.WebhookHandler{SecretFile: s.cfg.ForgeHookSecret, RequestPoll: s.requestPoll})
	}
	if s.cfg.Git.Repo == gitsync.OwnRepository {
		handler.Handle(githost.Path, s.repository)
	}
	return &http.Server{
		Handler:   serve.RequireCurrentCertificate(s.trust.RejectRevoked(handler), s.self.CertStatus),
		TLSConfig: s.self.ServerTLS(),
	}
}

// serve serves agents, other servers and HTTP on listener until ctx is done.
func (s *server) serve(ctx context.Context, listener net.Listener) error {
	web := s.httpServer()
	handler := web.Handler // serve.HTTP replaces it
	agents := func(ctx context.Context, conn *tls.Conn) { transport.Serve(ctx, conn, handler, s.log) }
	config := s.self.ServerTLSWith(transport.Protocol, s.trust.CheckNotRevoked, raftlog.Protocols()...)
	port := mux.NewPort(listener, config, s.streams, agents)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.api.Run(ctx) })
	g.Go(func() error { return port.Run(ctx) })
	g.Go(func() error { return serve.HTTP(ctx, web, port, s.log) })
	return g.Wait()
}

// ready returns nil if this server has the cluster's current state, or an error that says why not. During log replay,
// the Cluster appears long before all Pods do, so a reader would conclude that the missing Pods were deleted. Agents
// switch away from a server that is not ready, because without a leader its state may be stale.
func (s *server) ready() error {
	repoStatus := s.members.RepositoryProblem.Load()
	switch {
	case !s.peers.CaughtUp.Load():
		return errors.New("the log is being replayed")
	case repoStatus != nil && gitsync.IsUnreachable(repoStatus):
		return fmt.Errorf("a new cluster needs its repository: %s", repoStatus.Error)
	case repoStatus != nil:
		return fmt.Errorf("%w: %s", apiserver.ErrAwaitingFirstCommit, repoStatus.Error)
	case tables.Cluster(s.store.View()) == nil:
		return errors.New("the cluster is not known yet: the repository has not been read")
	}
	return s.peers.CheckLeader()
}

// handleJoin admits a machine with a token. A new server also learns which repository the cluster follows.
func (s *server) handleJoin(
	ctx context.Context, req nodeproto.JoinRequest, from netip.Addr,
) (nodeproto.Membership, error) {
	m, err := s.gate.Join(ctx, req, from)
	if err == nil && req.Server != nil {
		m.Repo, err = s.cfg.Git.Location()
		m.Branch = s.cfg.Git.Branch
		m.Path = s.cfg.Git.Path
	}
	return m, err
}

// addServiceNamesToCertificate adds the names and the address of the Service default/kubernetes to this server's
// certificate, because Pods use them to reach the API.
func (s *server) addServiceNamesToCertificate(ctx context.Context) error {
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
	s.self.AddHosts(hosts...)
	// A commit can replace the range if the nodes refuse it.
	var named netip.Prefix
	return s.store.Await(ctx, func(r state.Reader) bool {
		services, err := object.ServiceRange(tables.Cluster(r))
		if err == nil && services != named { // the controllers report an invalid range
			s.self.AddHosts(services.Addr().Next().String())
			named = services
		}
		return false
	})
}
