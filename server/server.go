// Package server runs one process of the control plane: it makes the parts, starts them, and stops them. What a part
// does is in the part's own package. Start at run.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/memory"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// Config configures a server. Only Git.Repo, or ServeGit instead, and Log are required.
type Config struct {
	Git       gitsync.Config
	ServeGit  bool // the cluster keeps the repository itself, and lets git push to it
	DataDir   string
	Listen    string // host:port of the API
	Advertise string // host:port at which others reach it; "" is that of Listen, or this host's address
	Version   string // of Mainstay
	Program   string // see load.Loader.Program; tests have none
	Log       *slog.Logger

	Name     string   // of the server; "" is the host's name with a random suffix
	Join     []string // host:port of servers to join at the first start; none begins a new cluster
	Token    string   // lets the server join
	NonVoter bool     // the server gets the whole log but has no vote; not for the first server

	// Files for dealing with the forge; "" for none. Start at docs/pull-requests.md.
	ForgeToken      string // its token
	ForgeHookSecret string // what its webhooks prove themselves by
	Webhooks        string // those to call at the end of each commit, as announce.ReadWebhooks wants them
	ForgeURL        string // no file: see forge.Access.Trusted

	// For Up, as in agent.Config:
	DockerHost     string
	NodeName       string
	RegistryConfig string
	DeleteVolumes  bool

	wires wires // for tests
}

// part is something that runs until ctx ends.
type part func(ctx context.Context) error

// Run runs a server without a node until ctx ends.
func Run(ctx context.Context, cfg Config) error {
	return run(ctx, cfg, func(*server) []part { return nil })
}

// run takes what only one process can have, the data directory and the port, and runs a server on them. beside returns
// the parts that the process has beside those of every server.
func run(ctx context.Context, cfg Config, beside func(*server) []part) error {
	cfg.Join = join.WithPorts(cfg.Join)
	if err := cfg.keepRepository(); err != nil {
		return err
	}
	if err := cfg.entry(cfg.Advertise).Check(); err != nil {
		return err
	}
	memory.Limit()
	release, err := datadir.Lock(cfg.DataDir)
	if err != nil {
		return err
	}
	defer release()
	listener, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return fmt.Errorf("serve the API: %w: give another address by --listen", err)
	}
	defer listener.Close()
	s, err := newServer(ctx, cfg, listener)
	if err != nil {
		return err
	}
	defer s.raft.Close()
	return s.run(ctx, listener, beside(s)...)
}

// run starts every part, and returns once all have ended: when a part fails, or when asked ends. In that case, a leader
// first hands over to another server, while all parts still work.
func (s *server) run(asked context.Context, listener net.Listener, beside ...part) error {
	socket, err := s.admin.Listen() // first, so that commands work as soon as the API answers
	if err != nil {
		return err
	}
	until, end := context.WithCancelCause(context.WithoutCancel(asked))
	defer end(nil)
	g, ctx := errgroup.WithContext(until)
	serve := func(ctx context.Context) error { return s.serve(ctx, listener) }
	administer := func(ctx context.Context) error { return s.admin.Run(ctx, socket) }
	lead := func(ctx context.Context) error { return s.raft.Lead(ctx, s.duties.Run) }
	parts := []part{
		serve,            // the API, the agents' requests and the other servers' on one port
		administer,       // the admin socket, for commands on this machine
		s.members.Belong, // keeps this server on the list of servers
		s.trust.Run,      // follows the cluster's CA
		s.beats.Run,      // passes nodes' heartbeats on to the leader
		s.catchUp,        // learns all that the cluster knows, then writes the kubeconfig
		s.certifyService, // lets Pods verify this server as default/kubernetes
		s.forgetOld,      // drops old changes from the store's feeds
		memory.Adapt,     // keeps garbage in proportion
		lead,             // repository, scheduler and controllers, while this server leads
		s.duties.Warm,    // keeps the copy of the repository ready, while another one does
	}
	for _, p := range slices.Concat(parts, beside) {
		g.Go(func() error { return p(ctx) })
	}
	g.Go(func() error {
		select {
		case <-s.raft.Done():
			return s.raft.Err()
		case <-asked.Done():
			s.handOver(ctx)
			end(context.Cause(asked))
			return context.Cause(asked)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	err = g.Wait()
	if asked.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// catchUp waits until this server knows everything that the cluster does, and keeps the kubeconfig from then on.
// Written earlier, the file would lack other servers, or name removed ones.
func (s *server) catchUp(ctx context.Context) error {
	if err := s.peers.LearnAll(ctx); err != nil {
		return err
	}
	if s.cfg.Git.Repo == gitsync.Own {
		s.log.Info("git may use the cluster's repository with a token, which `mainstay token create --role push` makes",
			"clone", githost.CloneCommand(s.kubeconfig.AuthorityPath(), s.peers.Advertise))
	}
	return s.kubeconfig.Keep(ctx)
}

// forgetEvery is how often feeds drop changes that nobody should need any more.
const forgetEvery = 10 * time.Second

// forgetOld drops the store's old changes until ctx ends. Otherwise they would stay until the next write.
func (s *server) forgetOld(ctx context.Context) error {
	for {
		select {
		case <-time.After(forgetEvery):
			s.store.ForgetOld()
		case <-ctx.Done():
			return nil
		}
	}
}

// handOverTimeout bounds how long a leader that ends waits for a successor. After that, the others elect one.
const handOverTimeout = 2 * time.Second

// handOver makes another server lead, if this one leads and another one can.
func (s *server) handOver(ctx context.Context) {
	late := fmt.Errorf("no server took over within %s", handOverTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, handOverTimeout, late)
	defer cancel()
	if err := s.raft.HandOver(ctx); err != nil && !errors.Is(err, raftlog.ErrNoHeir) {
		s.log.Warn("the leader ends without having handed over: another server is elected", "err", err)
	}
}
