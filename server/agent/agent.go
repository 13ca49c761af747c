// Package agent runs a machine as a node of a cluster. It joins once, keeps the node's certificate and name, opens this
// machine's Docker Engine and network for package node, and serves logs and metrics. Start at Run.
package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/memory"
	"github.com/mainstay-cluster/mainstay/server/pki"
)

// Config configures a node. Only Servers, DataDir and Log are required.
type Config struct {
	Servers    []string // host:port of some servers; the agent learns the others
	Token      string   // needed to join, and not afterwards
	DataDir    string
	DockerHost string     // "" is Docker's own default
	NodeName   string     // "" is the host's name
	NodeIP     netip.Addr // where others reach the node; zero means the source address towards the servers
	Version    string     // Mainstay's version
	Log        *slog.Logger
	// RegistryConfig is a file with logins to registries, in addition to those of this process's user.
	RegistryConfig string
	// Eviction is as in node.Config.
	Eviction eviction.Settings
	// DeleteVolumes makes Cleanup delete persistent volumes, too.
	DeleteVolumes bool
	// Open opens the machine's container engine and network. If it is nil, the local Docker Engine is used.
	Open OpenHost
}

// Identity proves to servers which node this is.
type Identity interface {
	ServerTLS() *tls.Config
	ToServers() *tls.Config
	Worth(chain []*x509.Certificate, now time.Time) pki.Worth
	Pin() string
}

// Node is a machine that has joined a cluster.
type Node struct {
	Config
	Name     string // overrides NodeName
	Cluster  string // the cluster's id
	Identity Identity
	Listen   netip.Addr // where logs and metrics are served
	Registry *prometheus.Registry

	learned []string // addresses of servers, from earlier runs
}

// Run runs this machine as a node of the cluster of cfg.Servers until ctx ends. If the machine is not a node yet, it
// joins with cfg.Token first. Containers keep running when Run returns.
func Run(ctx context.Context, cfg Config) error {
	if err := docker.CheckHost(cfg.DockerHost); err != nil {
		return err // fail before the token is used up
	}
	cfg.Servers = join.WithPorts(cfg.Servers)
	memory.Limit()
	release, err := datadir.Lock(cfg.DataDir)
	if err != nil {
		return err
	}
	defer release()
	n, err := enrol(ctx, cfg)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	n.Registry = prometheus.NewRegistry()
	process := collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})
	n.Registry.MustRegister(collectors.NewGoCollector(), process)
	if err := n.Run(ctx); ctx.Err() == nil || !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// Run runs the node until ctx ends.
func (n *Node) Run(ctx context.Context) error {
	dir := filepath.Join(n.DataDir, "node")
	open := n.Open
	if open == nil {
		open = n.thisHost
	}
	host, err := open(n.Cluster, dir)
	if err != nil {
		return err
	}
	defer host.Close()
	listener, err := listen(n.Listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	client := link.New(n.Servers, n.Identity.ToServers)
	client.Learn(n.learned)
	g, ctx := errgroup.WithContext(ctx)
	for _, part := range host.Beside {
		g.Go(func() error { return part(ctx) })
	}
	config := n.config(host, client, listener.Addr().String())
	config.Sessions = session.New(host.Runtime, dir, n.Log)
	g.Go(func() error { return n.serve(ctx, listener, routes(host, config.Sessions, n.metrics(host, client))) })
	g.Go(func() error { return n.renew(ctx, client) })
	g.Go(func() error { return node.Run(ctx, config) })
	return g.Wait()
}

// config configures package node for this machine. address is where the agent serves.
func (n *Node) config(host Host, client *link.Client, address string) node.Config {
	return node.Config{
		Name:    n.Name,
		Cluster: n.Cluster,
		Address: address,
		NodeIP:  n.NodeIP,
		Version: n.Version,
		DataDir: filepath.Join(n.DataDir, "node"),
		Client:  client,
		Learned: n.keepServers,
		Told:    n.told(),
		Runtime: host.Runtime,
		Routers: host.Routers,
		Secrets: host.Secrets,
		Ping:    host.Ping,

		PortUsers: host.PortUsers,
		Networks:  host.Networks,
		Eviction:  n.Eviction,

		Metrics: n.Registry,
		Log:     n.Log,
	}
}

// renew renews the certificate until ctx ends. The node of a server's own process has a certificate that renews itself.
func (n *Node) renew(ctx context.Context, client *link.Client) error {
	held, ok := n.Identity.(*pki.Held)
	if !ok {
		return nil
	}
	return held.Renew(ctx, pki.Issuer{
		Sign: func(ctx context.Context, request []byte) (cert, authority []byte, err error) {
			got, err := client.Renew(ctx, link.RenewRequest{Request: string(request)})
			return []byte(got.Certificate), []byte(got.Authority), err
		},
		Confirm: func(ctx context.Context, mark string) error {
			_, err := client.Renew(ctx, link.RenewRequest{Keeps: mark})
			return err
		},
	}, n.Log)
}

// told returns the function to call when a server names the cluster's current CA; nil if the certificate renews itself.
func (n *Node) told() func(mark string) {
	if held, ok := n.Identity.(*pki.Held); ok {
		return held.Told
	}
	return nil
}
