package server

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/api/accounts"
	"github.com/mainstay-cluster/mainstay/api/audit"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/announce"
	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/node/usage"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/agent"
	"github.com/mainstay-cluster/mainstay/server/dryrun"
	"github.com/mainstay-cluster/mainstay/server/duties"
	"github.com/mainstay-cluster/mainstay/server/entry"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/heartbeats"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/kubeconfig"
	"github.com/mainstay-cluster/mainstay/server/members"
	"github.com/mainstay-cluster/mainstay/server/oidc"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/server/trust"
	"github.com/mainstay-cluster/mainstay/server/users"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// server holds the parts of one server process and the state that they share.
type server struct {
	cfg       Config
	log       *slog.Logger
	registry  *prometheus.Registry
	store     *state.Store
	raft      *raftlog.Log
	streams   *raftlog.Streams // raft's connections with the other servers
	authority *pki.Authority
	self      *pki.Renewing // this server's certificate

	peers      *peers.Peers
	members    *members.Members
	gate       *join.Gate
	trust      *trust.Trust
	beats      *heartbeats.Heartbeats
	usage      usage.Table // what nodes and Pods use; filled while this server leads
	duties     *duties.Duties
	admin      *admin.Server
	users      *users.Users
	oidc       *oidc.Authenticator
	kubeconfig *kubeconfig.File
	api        *api.API
	audit      *audit.Log
	repository *githost.Host // the repository that the cluster hosts itself

	look     chan struct{}       // capacity 1: triggers a poll of the repository
	pulls    chan struct{}       // the same for pull requests
	webhooks []*announce.Webhook // from the file in cfg.Webhooks

	listening netip.Addr     // the address that the API listens on
	reachable string         // host:port at which this machine reaches the API
	forPods   string         // host:port at which Pods reach the API; "" if only through servePods
	open      agent.OpenHost // as in agent.Config
}

// wires lets tests override how a server reaches the others and which version it appears to be.
type wires struct {
	patience time.Duration // see raftlog.Config
	dial     peers.Dial    // connects to other servers; nil means TCP
	schema   *state.Schema // what the server stores; nil is this version's schema
}

func (w wires) stored() *state.Schema {
	if w.schema != nil {
		return w.schema
	}
	return tables.Schema()
}

// entry returns the configuration that establishes this server's identity.
func (cfg Config) entry(advertise string) entry.Config {
	return entry.Config{
		Git:       cfg.Git,
		DataDir:   cfg.DataDir,
		Advertise: advertise,
		Version:   cfg.Version,
		Schema:    cfg.wires.stored(),
		Log:       cfg.Log,
		Name:      cfg.Name,
		Join:      cfg.Join,
		Token:     cfg.Token,
	}
}

// newServer establishes this server's identity, joining a cluster if necessary, and creates its parts. Only the Raft
// log is running when it returns.
func newServer(ctx context.Context, cfg Config, listener net.Listener) (*server, error) {
	advertise, err := advertised(cfg.Advertise, listener)
	if err != nil {
		return nil, err
	}
	webhooks, err := readWebhooks(cfg.Webhooks)
	if err != nil {
		return nil, err
	}
	idTokens, err := oidc.New(cfg.OIDC, cfg.Log)
	if err != nil {
		return nil, err
	}
	entered, err := cfg.entry(advertise).Enter(ctx)
	if err != nil {
		return nil, err
	}
	cfg.Git = entered.Git
	cfg.Git.CacheDir = filepath.Join(cfg.DataDir, "git")
	cfg.Git.Loader = &load.Loader{Program: cfg.Program}
	look := make(chan struct{}, 1)
	cfg.Git.Look = look
	store := state.New(cfg.wires.stored(), time.Now)
	cfg.Git.Origin = origin.New(store)
	s := &server{
		cfg:       cfg,
		log:       cfg.Log,
		store:     store,
		authority: entered.Authority,
		self: entered.Authority.Renewing(pki.Identity{
			Name:  entered.Name,
			Group: pki.GroupServers,
			Hosts: hosts(listener, advertise),
		}),
		look:      look,
		pulls:     make(chan struct{}, 1),
		webhooks:  webhooks,
		oidc:      idTokens,
		listening: listener.Addr().(*net.TCPAddr).AddrPort().Addr().Unmap(),
		reachable: reachableAddress(listener),
		forPods:   endpoint(advertise, listener),
	}
	s.registry = newRegistry(s.store)
	s.addParts(entered, advertise)
	s.raft, err = raftlog.Open(raftlog.Config{
		Dir:       filepath.Join(cfg.DataDir, "raft"),
		ID:        entered.Name,
		Bootstrap: !entered.Joined,
		Store:     s.store,
		Log:       cfg.Log,
		Registry:  s.registry,
		Streams:   s.streams,
		Patience:  cfg.wires.patience,
	})
	s.peers.Raft = s.raft
	return s, err
}

// addParts creates the parts in dependency order.
func (s *server) addParts(entered *entry.Server, advertise string) {
	s.peers = &peers.Peers{
		ID:        entered.Name,
		Advertise: advertise,
		Store:     s.store,
		Self:      s.self,
		Dial:      s.cfg.wires.dial,
		Known:     slices.Concat(entered.Servers, s.cfg.Join),
		Log:       s.log,
	}
	s.streams = raftlog.NewStreams(advertise, s.peers.DialTLS)
	s.kubeconfig = &kubeconfig.File{
		DataDir:   s.cfg.DataDir,
		API:       s.reachable,
		Authority: s.authority,
		Store:     s.store,
		Log:       s.log,
	}
	s.addMembership()
	toPeers := s.peers.Transport(s.authority.Mark)
	s.beats = heartbeats.New(s.peers, toPeers)
	s.duties = &duties.Duties{
		Peers:    s.peers,
		Members:  s.members,
		Trust:    s.trust,
		Beats:    s.beats,
		Usage:    &s.usage,
		Git:      s.cfg.Git,
		DataDir:  s.cfg.DataDir,
		Metrics:  duties.NewMetrics(s.registry),
		Forge:    &forge.Access{TokenFile: s.cfg.ForgeToken, Trusted: s.cfg.ForgeURL},
		Pulls:    s.pulls,
		Webhooks: s.webhooks,
		HadNodes: entered.HadNodes,
		Quiet:    duties.QuietTime,
	}
	s.users = &users.Users{Store: s.store, ReadIndex: s.peers.ReadIndex, Log: s.log}
	s.admin = admin.New(s.peers, admin.Parts{
		DataDir: s.cfg.DataDir,
		Version: s.cfg.Version,
		Members: s.members,
		Trust:   s.trust,
		Gate:    s.gate,

		Users:      s.users,
		Kubeconfig: s.kubeconfig,
	})
	s.audit = audit.New(filepath.Join(s.cfg.DataDir, "audit"), s.log)
	s.api = api.New(s.apiConfig(toPeers))
	s.repository = s.gitHost(toPeers)
	peers.Handle(s.peers, lookRequest, s.lookNow)
}

// addMembership creates the parts that manage membership: the server list, join tokens and the CA.
func (s *server) addMembership() {
	s.members = members.New(s.peers, members.Config{
		Version:  s.cfg.Version,
		Level:    s.cfg.wires.stored().Level(),
		NonVoter: s.cfg.NonVoter,
		Endpoint: s.forPods,
	})
	s.gate = join.NewGate(join.Config{
		Store:     s.store,
		Authority: s.authority,
		Clock:     time.Now,
		Log:       s.log,
	})
	s.trust = trust.New(s.peers, trust.Parts{
		Authority: s.authority,
		Gate:      s.gate,
		Streams:   s.streams,
		Changed:   s.kubeconfig.Write,
	})
}

func (s *server) apiConfig(toPeers http.RoundTripper) api.Config {
	return api.Config{
		Store:     s.store,
		Log:       s.log,
		Tokens:    []api.TokenAuthenticator{s.users.Authenticate, s.oidc.Authenticate},
		ReadIndex: s.peers.ReadIndex,
		Leader:    s.peers.Leader,
		Peers:     toPeers,
		Ready:     s.ready,
		Plan:      s.plan,
		DryRun:    dryrun.Run,
		Metrics:   s.registry,
		Exporter:  promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{}),
		Audit:     s.audit,
		Version:   s.cfg.Version,
		Seen:      s.beats.Seen,
		Heard:     s.beats.Heard,
		Usage:     &s.usage,
		Agents:    s.agents(),
		Join:      s.letIn,
		Renew:     s.gate.Renew,
		Authority: s.authority.Mark,
		Servers:   s.peers.Requests(),
		Members:   s.members.ListSoon,

		AccountKeys: func() accounts.Keys { return accounts.Keys(s.authority.TokenKeys()) },
	}
}
