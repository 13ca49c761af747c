package server

import (
	"cmp"
	"context"
	"errors"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Up runs a whole cluster on this host, server and agent in one process, until ctx is done. Containers keep running
// when it returns, unless the host is shutting down.
func Up(ctx context.Context, cfg Config) error {
	if err := engine.CheckHost(cfg.DockerHost); err != nil {
		return err
	}
	if cfg.NodeIP.IsValid() && !isNodeIP(cfg.NodeIP, localAddresses()) {
		return errors.New("--node-ip must be an address of this host, and neither loopback nor link-local")
	}
	cfg.Advertise = cmp.Or(cfg.Advertise, advertiseAddressForIP(cfg.NodeIP, cfg.Listen))
	return daemon.RunWithGracefulShutdown(ctx, func(ctx context.Context, shutdown *node.Shutdown) error {
		cfg.shutdown = shutdown
		return run(ctx, cfg, (*server).addLocalNode)
	})
}

// addLocalNode adds a node to this process. The server then waits for no other nodes.
func (s *server) addLocalNode() []part {
	s.runner.OnlyNode = true
	return []part{localNode{s}.run}
}

// localNode is the node that runs in the server's own process. Like any agent, it talks to the API over the network,
// but it gets its certificate directly from the server's CA.
type localNode struct{ *server }

func (l localNode) run(ctx context.Context) error {
	cluster, err := l.cluster(ctx)
	if err != nil {
		return err
	}
	name, err := daemon.Name(l.cfg.DataDir, l.cfg.NodeName)
	if err != nil {
		return err
	}
	if err := daemon.SaveCluster(l.cfg.DataDir, cluster); err != nil {
		return err
	}
	machine, err := daemon.Machine(l.cfg.DataDir)
	if err != nil {
		return err
	}
	l.trust.OwnNode.Store(&name)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.servePods(ctx, name) })
	g.Go(func() error { return l.node(cluster, name, machine, nodeIP(ctx, l.cfg)).Run(ctx) })
	return g.Wait()
}

// node returns this host's node. machine is the result of daemon.Machine.
func (l localNode) node(cluster, name, machine string, ip netip.Addr) *daemon.Node {
	var drill *podnet.Isolation
	if l.cfg.isDrill {
		drill = &podnet.Isolation{APIPort: netip.MustParseAddrPort(l.localAddress).Port()}
	}
	return &daemon.Node{
		Config: daemon.Config{
			Servers:         []string{l.localAddress},
			DataDir:         l.cfg.DataDir,
			DockerHost:      l.cfg.DockerHost,
			NodeIP:          ip,
			Version:         l.cfg.Version,
			Log:             l.log,
			RegistryConfig:  l.cfg.RegistryConfig,
			NoPacketCapture: l.cfg.NoPacketCapture,
			Eviction:        l.cfg.Eviction,
			Limits:          l.cfg.Limits,
			Shutdown:        l.cfg.shutdown,
			Open:            l.openHost,
		},
		Name:     name,
		Cluster:  cluster,
		Registry: l.registry,
		Drill:    drill,
		Listen:   l.listenAddress(ip),
		Identity: l.ca.IssueRenewing(pki.Identity{
			Name:    name,
			Machine: machine,
			Group:   pki.GroupNodes,
			Hosts:   []string{pki.NodeHost(name)},
		}),
	}
}

// cluster returns the cluster's id. The id never changes, so cluster prefers the id that an earlier start saved, and
// does not wait for the store. On a full disk the store may stay empty, and the node must still manage its containers.
func (l localNode) cluster(ctx context.Context) (string, error) {
	if id := daemon.Cluster(l.cfg.DataDir); id != "" {
		return id, nil
	}
	if err := l.store.Await(ctx, func(r state.Reader) bool { return tables.Cluster(r) != nil }); err != nil {
		return "", err
	}
	cluster := tables.Cluster(l.store.View())
	host := daemon.Config{DockerHost: l.cfg.DockerHost, Open: l.openHost, Log: l.log}
	return daemon.ChooseCluster(ctx, host, cluster.ID(), cluster.AlternativeID()), nil
}

// listenAddress returns the address that the agent serves on. If the API listens only on loopback, so does the agent.
func (l localNode) listenAddress(nodeIP netip.Addr) netip.Addr {
	if l.listenIP.IsLoopback() {
		return l.listenIP
	}
	return nodeIP
}
