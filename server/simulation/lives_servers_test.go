package simulation

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/notify"
	"github.com/mainstay-cluster/mainstay/forge/review"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/internal/restic/restictest"
	"github.com/mainstay-cluster/mainstay/server"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/leader"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// serverGroup is three servers, which reach each other with TLS over a network in memory.
type serverGroup struct {
	network memoryNetwork
	members []*lifeServer
}

type lifeServer struct {
	name, dataDir string
	address       netip.AddrPort
	running       atomic.Pointer[server.InProcess] // nil while it is stopped
	stop          func()
}

// useThreeServers must be called before the cluster starts.
func (c *lifeCluster) useThreeServers() {
	c.servers = &serverGroup{}
	for i, dir := range []string{c.dataDir, c.t.TempDir(), c.t.TempDir()} {
		address := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, byte(i + 1)}), 7443)
		member := &lifeServer{name: fmt.Sprint("s", i+1), dataDir: dir, address: address, stop: func() {}}
		c.servers.members = append(c.servers.members, member)
	}
}

// serverAddresses returns what agents are started with.
func (c *lifeCluster) serverAddresses() (addresses []string) {
	if c.servers == nil {
		return []string{"server"}
	}
	for _, m := range c.servers.members {
		addresses = append(addresses, m.address.String())
	}
	return addresses
}

// serverAt returns nil for a server that is stopped. Any other address leads to the leader.
func (c *lifeCluster) serverAt(address string) *server.InProcess {
	if i := slices.Index(c.serverAddresses(), address); i >= 0 && c.servers != nil {
		return c.servers.members[i].running.Load()
	}
	return c.server.Load()
}

// startServer starts all servers. If the first has lost its store, the others lose everything, and join again.
func (c *lifeCluster) startServer() {
	if c.servers == nil {
		only := &lifeServer{dataDir: c.dataDir}
		c.startMember(only)
		c.stop = only.stop
		return
	}
	first, others := c.servers.members[0], c.servers.members[1:]
	c.stop = func() {
		for _, m := range c.servers.members {
			m.stop()
		}
	}
	_, errNoStore := os.Stat(filepath.Join(first.dataDir, "raft"))
	c.startMember(first)
	for _, m := range others {
		if errNoStore != nil {
			c.join(m, first.running.Load())
		}
		c.startMember(m)
	}
	c.awaitLeader(nil)
}

// join gives a server the data directory that `mainstay server --join` would. That command needs a socket.
func (c *lifeCluster) join(m *lifeServer, first *server.InProcess) {
	for tables.Cluster(first.Store.View()) == nil || !first.Store.IsLeader() {
		time.Sleep(time.Second)
	}
	token, err := first.Gate.CreateToken(c.t.Context(), join.TokenRequest{Role: object.RoleServer, TTL: time.Hour})
	must(c.t, err)
	key := c.key.forServer()
	joining := &nodeproto.JoiningServer{
		Name: m.name, Address: m.address.String(), Level: tables.Schema().Level(), Recipients: key.Recipients(),
	}
	membership, err := first.Gate.Join(c.t.Context(), nodeproto.JoinRequest{Token: token, Server: joining},
		m.address.Addr())
	must(c.t, err)
	must(c.t, os.RemoveAll(m.dataDir))
	must(c.t, os.MkdirAll(m.dataDir, 0o700))
	must(c.t, datadir.Server{Name: m.name, Joined: true, Servers: c.serverAddresses()}.Save(m.dataDir))
	dir := pki.Dir{Path: filepath.Join(m.dataDir, "pki"), Key: key}
	_, err = dir.Install([]byte(membership.CA), []byte(membership.CAKey), time.Now)
	must(c.t, err)
}

// startMember runs the parts of a server that need no socket.
func (c *lifeCluster) startMember(m *lifeServer) {
	cfg := server.Config{
		Git:     gitsync.Config{Repo: c.repo, Poll: c.poll, OpenChecks: c.openChecks},
		Name:    m.name,
		DataDir: m.dataDir,
		Version: time.Now().Format(time.RFC3339Nano), // each start is an upgrade
		Key:     c.key.forServer(),
		Log:     c.log("server" + m.name),

		NodeProvider: c.provider,
	}
	var network server.Network
	if c.servers != nil {
		cfg.Version = "test"
		network = c.servers.network.attach(m.address)
	}
	s, err := server.NewInProcess(c.t.Context(), cfg, network)
	must(c.t, err)
	whileLeading := c.connectOutside(s)
	if c.adjust != nil {
		c.adjust(s)
	}
	m.running.Store(s)
	c.server.CompareAndSwap(nil, s)
	stopParts := c.run(s.Tasks(append(whileLeading, func(ctx context.Context) error {
		c.server.Store(s)
		return c.recordHealth(ctx, s)
	})...)...)
	m.stop = sync.OnceFunc(func() {
		m.running.Store(nil)
		if c.servers != nil {
			c.servers.network.detach(m.address)
		}
		c.server.CompareAndSwap(s, c.anyServer())
		stopParts()
		c.server.CompareAndSwap(s, c.anyServer()) // it may have been elected meanwhile
		s.Close()
	})
}

// anyServer returns nil unless a server of a group runs.
func (c *lifeCluster) anyServer() *server.InProcess {
	for _, address := range c.serverAddresses() {
		if s := c.serverAt(address); s != nil && c.servers != nil {
			return s
		}
	}
	return nil
}

// connectOutside gives a server fake receivers and a fake Git host. It returns what a token would make a leader run.
func (c *lifeCluster) connectOutside(s *server.InProcess) []func(context.Context) error {
	for _, form := range []string{"json", "slack"} {
		hook := &notify.Webhook{}
		hook.Type, hook.Address = form, redact.NewSecret("http://hooks.example.com/")
		hook.Dial = c.outside.receiver(func(body []byte) { c.output.Write(body) })
		s.Leader.Webhooks = append(s.Leader.Webhooks, hook)
	}
	s.Leader.ClusterBackup.Simulator = &restictest.Simulator{}
	s.Leader.ExternalSecrets.Dial = dialVault
	s.Alerts.Dial = c.outside.receiver(func(body []byte) {
		io.MultiWriter(&c.alerts, &c.output).Write(body)
		c.audit.receive(s, body)
	})
	openForge := func(string) (forge.Forge, error) { return delayedForge{&c.forge, &c.outside.gitHost}, nil }
	if c.sites != nil {
		openForge, s.Leader.Git.OpenChecks = c.sites.open, c.sites.openChecks
	}
	s.Leader.Previews.IsAllowed, s.Leader.Previews.Forge = !c.forbidsPreviews, openForge
	log := s.Leader.Log
	reviews := review.Config{Git: s.Leader.Git, Forge: openForge, Log: log}
	reviews.Git.PollNow, reviews.Cluster = s.Leader.Pulls, leader.MeasuredSimulation(s.Leader.Usage)
	return []func(context.Context) error{
		func(ctx context.Context) error { return review.Run(ctx, reviews, s.Store) },
		func(ctx context.Context) error { return notify.ReportWaiting(ctx, s.Store, openForge, log) },
		func(ctx context.Context) error {
			return notify.Run(ctx, s.Store, notify.CommitStatuses(openForge), log)
		},
	}
}

// awaitLeader returns the leader, once there is one other than old and all servers have a vote. old may be nil.
func (c *lifeCluster) awaitLeader(old *lifeServer) *lifeServer {
	for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(100 * time.Millisecond) {
		for _, m := range c.servers.members {
			if s := m.running.Load(); m != old && s != nil && s.Store.IsLeader() && c.countVoters(s) == 3 {
				return m
			}
		}
	}
	c.t.Fatal("no leader of three voters is elected")
	return nil
}

func (c *lifeCluster) countVoters(s *server.InProcess) (n int) {
	members, _ := s.Leader.Raft.Members(c.t.Context()) // there are none after an error
	for _, m := range members {
		if m.Voter {
			n++
		}
	}
	return n
}

// changeLeader makes the leader crash, lose its network or step down, and returns when all servers run again. A single
// server restarts. It calls note first.
func (c *lifeCluster) changeLeader(random *rand.Rand, note func(string, ...any)) {
	downtime := []time.Duration{time.Second, 5 * time.Second, 30 * time.Second}[random.IntN(3)]
	if c.servers == nil {
		note("restart the server after %s", downtime)
		c.stop()
		time.Sleep(downtime)
		c.startServer()
		time.Sleep(5 * time.Second) // it replays its log
		return
	}
	old := c.awaitLeader(nil)
	switch random.IntN(3) {
	case 0:
		note("stop the leader %s for %s", old.name, downtime)
		old.stop()
		c.awaitLeader(old)
		time.Sleep(downtime)
		c.startMember(old)
	case 1:
		note("isolate the leader %s for %s", old.name, downtime)
		heal := c.servers.network.isolate(old.address)
		c.awaitLeader(old)
		time.Sleep(downtime)
		heal()
	default:
		note("the leader %s steps down", old.name)
		_ = old.running.Load().Leader.Raft.StepDown(c.t.Context()) // the others may still be catching up
	}
	time.Sleep(5 * time.Second)
	c.awaitLeader(nil)
}
