package server

import (
	"context"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/server/agent"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Up runs a whole cluster on this machine, server and agent in one process, until ctx ends. Containers keep running
// when it returns.
func Up(ctx context.Context, cfg Config) error {
	if err := docker.CheckHost(cfg.DockerHost); err != nil {
		return err
	}
	return run(ctx, cfg, (*server).onlyNode)
}

// onlyNode adds a node to this process. The server then waits for no other nodes.
func (s *server) onlyNode() []part {
	s.duties.OnlyNode = true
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
	name, err := agent.Name(l.cfg.DataDir, l.cfg.NodeName)
	if err != nil {
		return err
	}
	if err := agent.KeepCluster(l.cfg.DataDir, cluster); err != nil {
		return err
	}
	machine, err := agent.Machine(l.cfg.DataDir)
	if err != nil {
		return err
	}
	l.trust.OwnNode.Store(&name)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.servePods(ctx, name) })
	g.Go(func() error { return l.node(cluster, name, machine).Run(ctx) })
	return g.Wait()
}

// node returns this machine's node. machine is the result of agent.Machine.
func (l localNode) node(cluster, name, machine string) *agent.Node {
	return &agent.Node{
		Config: agent.Config{
			Servers:        []string{l.reachable},
			DataDir:        l.cfg.DataDir,
			DockerHost:     l.cfg.DockerHost,
			NodeIP:         node.HostIP(),
			Version:        l.cfg.Version,
			Log:            l.log,
			RegistryConfig: l.cfg.RegistryConfig,
			Eviction:       l.cfg.Eviction,
			Open:           l.open,
		},
		Name:     name,
		Cluster:  cluster,
		Registry: l.registry,
		Listen:   l.address(),
		Identity: l.authority.Renewing(pki.Identity{
			Name:    name,
			Machine: machine,
			Group:   pki.GroupNodes,
			Hosts:   []string{pki.NodeHost(name)},
		}),
	}
}

// cluster returns the cluster's id. The id never changes, so it prefers the one saved by an earlier start, and does not
// wait for the store. On a full disk the store may stay empty, and the node must still manage its containers.
func (l localNode) cluster(ctx context.Context) (string, error) {
	if id := agent.Cluster(l.cfg.DataDir); id != "" {
		return id, nil
	}
	if err := l.store.Await(ctx, func(r state.Reader) bool { return tables.Cluster(r) != nil }); err != nil {
		return "", err
	}
	return tables.Cluster(l.store.View()).Name, nil
}

// address returns the address that the agent serves on. If the API is for this machine only, so is the agent.
func (l localNode) address() netip.Addr {
	if l.listening.IsLoopback() {
		return l.listening
	}
	return node.HostIP()
}
