// Package server runs one process of the control plane: it creates the parts, starts them, and stops them. Each part's
// logic lives in its own package. Start at run.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/issuer"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/gctune"
	"github.com/mainstay-cluster/mainstay/internal/joinclient"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
	"github.com/mainstay-cluster/mainstay/server/githost"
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
	Program   string // see load.Loader.Program; "" in tests
	Log       *slog.Logger

	// Key decrypts the repository's encrypted files, and encrypts the data directory. It may be nil.
	Key *agekey.Key

	// Minimum is the policy that no commit can lower. See docs/guides/policies.md.
	Minimum load.MinimumFlags
	minimum *policy.Minimum

	Name     string        // the server's name; "" means the host name with a random suffix
	Join     []string      // host:port of servers to join at the first start; if empty, a new cluster is started
	Token    redact.Secret // the join token
	NonVoter bool          // the server gets the whole log but has no vote; not for the first server

	// Settings for the forge, all optional. See docs/guides/pull-requests.md.
	ForgeToken      string // file with the forge's API token
	ForgeHookSecret string // file with the secret that authenticates the forge's webhooks
	ForgeHookURL    string // where routers serve that webhook, or ""
	Webhooks        string // file of webhooks to call when a commit's rollout ends; see notify.ReadWebhooks
	ForgeURL        string // see forge.Access.Trusted
	AllowPreviews   bool   // see docs/guides/previews.md

	IssuerHosts      []string                              // the internal hosts that Issuers may use
	DNS01Nameservers []string                              // where DNS providers look up zones
	NewDNSProviders  func(nameservers []string) issuer.DNS // nil disables DNS-01

	AlertHosts []string // likewise, for the receivers of alerts

	NodeProvider provider.Provider // creates and deletes the machines of node pools; may be nil

	OIDC oidc.Config // the issuer whose ID tokens the API accepts; see docs/guides/users.md

	UIURL string // the web UI's public URL, or ""; see docs/guides/web-ui.md

	// Only Up uses these; see daemon.Config.
	DockerHost      string
	NodeName        string
	RegistryConfig  string
	NoPacketCapture bool
	DeleteVolumes   bool
	Eviction        eviction.Settings
	NodeIP          netip.Addr
	Limits          daemon.Limits
	shutdown        *node.Shutdown
	isDrill         bool

	hooks testHooks // for tests
}

// part is a component of the process. It runs until ctx is done.
type part func(ctx context.Context) error

// Run runs a server without a node until ctx is done.
func Run(ctx context.Context, cfg Config) error {
	return run(ctx, cfg, func(*server) []part { return nil })
}

// run acquires the data directory and the port, and runs a server on them. extra returns the parts that this process
// runs in addition to the standard parts.
func run(ctx context.Context, cfg Config, extra func(*server) []part) error {
	cfg.Join = joinclient.WithPorts(cfg.Join)
	if err := cfg.configureHostedRepository(); err != nil {
		return err
	}
	if err := cfg.Git.CheckSigners(); err != nil {
		return err
	}
	if err := cfg.bootstrapConfig(cfg.Advertise).Check(); err != nil {
		return err
	}
	gctune.Limit()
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

// run starts every part, and returns once all have stopped. All parts stop when any part fails or when parent is done.
// If parent is done, a leader first transfers leadership, while all parts are still running.
func (s *server) run(parent context.Context, listener net.Listener, extra ...part) error {
	socket, err := s.admin.Listen() // first, so that commands work as soon as the API responds
	if err != nil {
		return err
	}
	runCtx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	defer cancel(nil)
	g, ctx := errgroup.WithContext(runCtx)
	serve := func(ctx context.Context) error { return s.serve(ctx, listener) }
	serveAdmin := func(ctx context.Context) error { return s.admin.Run(ctx, socket) }
	runLeader := func(ctx context.Context) error { return s.raft.RunLeader(ctx, s.lead) }
	parts := []part{
		serve,                          // serves the API, agents and other servers on one port
		serveAdmin,                     // the admin socket, for commands on this host
		s.members.MaintainMembership,   // keeps this server a member of the cluster
		s.members.RecordPublicURLs,     // tells routers and alerts the URLs of the web UI and the webhook
		s.trust.Run,                    // follows the cluster's CA
		s.heartbeats.Run,               // forwards nodes' heartbeats to the leader
		s.catchUp,                      // catches up with the leader, then maintains the kubeconfig
		s.addServiceNamesToCertificate, // lets Pods verify this server as default/kubernetes
		s.audit.Run,                    // counts the rejections that the audit log skips
		s.oidc.Run,                     // fetches the OIDC issuer's keys when a token needs them
		s.health.Run,                   // judges the cluster's health
		s.observer.Run,                 // adds the quorum, the servers and the Git host to its health
		s.alerts.Run,                   // sends an alert if there is no leader to send it
		s.compactFeeds,                 // drops old changes from the store's feeds
		s.tuneGC,                       // tunes the garbage collector
		runLeader,                      // repository, scheduler and controllers, while this server is the leader
		s.runner.Prefetch,              // keeps the repository's copy current, while this server is a follower
	}
	for _, p := range slices.Concat(parts, extra) {
		g.Go(func() error { return p(ctx) })
	}
	g.Go(func() error {
		select {
		case <-s.raft.Done():
			return s.raft.Err()
		case <-parent.Done():
			s.alerts.Pause(ctx) // it is never resumed, because this server stops
			s.transferLeadership(ctx)
			cancel(context.Cause(parent))
			return context.Cause(parent)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	err = g.Wait()
	if parent.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// catchUp waits until this server has caught up with the cluster, and then maintains the kubeconfig. If the file were
// written earlier, it could omit servers or list removed ones.
func (s *server) catchUp(ctx context.Context) error {
	if err := s.peers.CatchUp(ctx); err != nil {
		return err
	}
	s.warnAboutUIURL()
	if s.cfg.Git.Repo == gitsync.OwnRepository {
		s.log.Info("serving the cluster's Git repository; create a token with `mainstay token create --role push`",
			"clone", githost.CloneCommand(s.kubeconfig.CAPath(), s.peers.Advertise))
	}
	return s.kubeconfig.Run(ctx)
}

// tuneGC runs until ctx is done. After a burst of changes, the feeds hold much of the heap for some minutes.
func (s *server) tuneGC(ctx context.Context) error { return gctune.Adapt(ctx, s.store.RetainedChanges) }

// compactInterval is how often old changes are dropped from the store's feeds.
const compactInterval = 10 * time.Second

// compactFeeds drops the store's old changes until ctx is done. Otherwise they would stay until the next write.
func (s *server) compactFeeds(ctx context.Context) error {
	for backoff.Sleep(ctx, wakeup.UntilTick(compactInterval)) {
		s.store.CompactFeeds()
	}
	return nil
}

// transferTimeout bounds how long a stopping leader waits for a successor. After that, the other servers hold an
// election.
const transferTimeout = 2 * time.Second

// transferLeadership transfers leadership, if this server is the leader and another server can take over.
func (s *server) transferLeadership(ctx context.Context) {
	errTimeout := fmt.Errorf("no server took over within %s", transferTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, transferTimeout, errTimeout)
	defer cancel()
	if err := s.raft.StepDown(ctx); err != nil && !errors.Is(err, raftlog.ErrNoTransferee) {
		s.log.Warn("leadership transfer failed: the other servers will elect a leader", "err", err)
	}
}
