// Package server runs one process of the control plane: it creates the parts, starts them, and stops them. Each part's
// logic lives in its own package. Start at run.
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
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/memory"
	"github.com/mainstay-cluster/mainstay/server/oidc"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// Config configures a server. Only Git.Repo, or ServeGit instead, and Log are required.
type Config struct {
	Git       gitsync.Config
	ServeGit  bool // the cluster hosts the repository itself and accepts pushes
	DataDir   string
	Listen    string // host:port of the API
	Advertise string // host:port at which others reach the API; "" means Listen, or this host's address
	Version   string // Mainstay's version
	Program   string // see load.Loader.Program; tests have none
	Log       *slog.Logger

	Name     string   // the server's name; "" means the host name with a random suffix
	Join     []string // host:port of servers to join at the first start; if empty, a new cluster is started
	Token    string   // the join token
	NonVoter bool     // the server gets the whole log but has no vote; not for the first server

	// Settings for the forge, all optional. See docs/pull-requests.md.
	ForgeToken      string // file with the forge's API token
	ForgeHookSecret string // file with the secret that authenticates the forge's webhooks
	Webhooks        string // file of webhooks to call when a commit's rollout ends; see announce.ReadWebhooks
	ForgeURL        string // see forge.Access.Trusted

	OIDC oidc.Config // whose ID tokens the API accepts; see docs/users.md

	// Only Up uses these; see agent.Config.
	DockerHost     string
	NodeName       string
	RegistryConfig string
	DeleteVolumes  bool
	Eviction       eviction.Settings

	wires wires // for tests
}

// part is a component of the process. It runs until ctx ends.
type part func(ctx context.Context) error

// Run runs a server without a node until ctx ends.
func Run(ctx context.Context, cfg Config) error {
	return run(ctx, cfg, func(*server) []part { return nil })
}

// run acquires the data directory and the port, and runs a server on them. extra returns the parts that this process
// runs in addition to those of every server.
func run(ctx context.Context, cfg Config, extra func(*server) []part) error {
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
		return fmt.Errorf("serve the API: %w: choose another address with --listen", err)
	}
	defer listener.Close()
	s, err := newServer(ctx, cfg, listener)
	if err != nil {
		return err
	}
	defer s.raft.Close()
	return s.run(ctx, listener, extra(s)...)
}

// run starts every part, and returns once all have stopped. They stop when one fails or when asked ends. In the latter
// case, a leader first transfers leadership, while all parts are still running.
func (s *server) run(asked context.Context, listener net.Listener, extra ...part) error {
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
		s.members.Belong, // keeps this server a member of the cluster
		s.trust.Run,      // follows the cluster's CA
		s.beats.Run,      // forwards nodes' heartbeats to the leader
		s.catchUp,        // catches up with the leader, then maintains the kubeconfig
		s.certifyService, // lets Pods verify this server as default/kubernetes
		s.audit.Run,      // counts the refusals that the audit log skips
		s.oidc.Run,       // fetches the OIDC issuer's keys when a token needs them
		s.forgetOld,      // drops old changes from the store's feeds
		memory.Adapt,     // tunes the garbage collector
		lead,             // repository, scheduler and controllers, while this server leads
		s.duties.Warm,    // keeps the repository's copy current, while this server follows
	}
	for _, p := range slices.Concat(parts, extra) {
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

// catchUp waits until this server has caught up with the cluster, and then maintains the kubeconfig. If the file were
// written earlier, it could omit servers or list removed ones.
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

// handOverTimeout bounds how long a stopping leader waits for a successor. After that, the others elect one.
const handOverTimeout = 2 * time.Second

// handOver transfers leadership, if this server is the leader and another one can take over.
func (s *server) handOver(ctx context.Context) {
	late := fmt.Errorf("no server took over within %s", handOverTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, handOverTimeout, late)
	defer cancel()
	if err := s.raft.HandOver(ctx); err != nil && !errors.Is(err, raftlog.ErrNoHeir) {
		s.log.Warn("the leader stops without a hand-over: another server will be elected", "err", err)
	}
}
