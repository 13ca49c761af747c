// Package daemon runs a host as a node of a cluster. It joins once, keeps the node's certificate and name, opens this
// host's Docker Engine and network for package node, and serves logs and metrics. Start at Run.
package daemon

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/gctune"
	"github.com/mainstay-cluster/mainstay/internal/joinclient"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/build"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/features"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/node/volumetask"
	"github.com/mainstay-cluster/mainstay/node/wal"
)

// tasksDir, in the node's directory, holds the state and caches of VolumeTasks.
const tasksDir = "tasks"

// Config configures a node. Only Servers, DataDir and Log are required.
type Config struct {
	Servers    []string      // host:port of some servers; the agent learns the others
	Token      redact.Secret // join token; needed only for the first start
	DataDir    string
	DockerHost string     // "" means Docker's default
	NodeName   string     // "" means the host name
	NodeIP     netip.Addr // the node's address; zero means the source address used to reach the servers
	Version    string     // Mainstay's version
	Log        *slog.Logger
	// RegistryConfig is a file with registry credentials, used in addition to the credentials of this process's user.
	RegistryConfig string
	// NoPacketCapture keeps the agent from reading the responses of Pods from packets; see package httptap.
	NoPacketCapture bool
	// Eviction is passed to features.Config.
	Eviction eviction.Settings
	Limits   Limits
	// Shutdown is passed to node.Config. Run sets it.
	Shutdown *node.Shutdown
	// DeleteVolumes makes Cleanup delete persistent volumes, too.
	DeleteVolumes bool
	// Open opens the host's container engine and network. If it is nil, the local Docker Engine is used.
	Open OpenHost
}

// Identity proves to servers which node this is.
type Identity interface {
	ServerTLS() *tls.Config
	ToServers() *tls.Config
	DialNode(ctx context.Context, node, address string) (net.Conn, error)
	CertStatus(chain []*x509.Certificate, now time.Time) pki.CertStatus
	Pin() string
}

// Node is a host that has joined a cluster.
type Node struct {
	Config
	Name     string // overrides NodeName
	Cluster  string // the cluster's id
	Identity Identity
	Listen   netip.Addr // where logs and metrics are served
	Registry *prometheus.Registry
	// Drill is set in a recovery drill. The node then serves no other host, and never writes to the backup target.
	Drill *podnet.Isolation

	knownServers []string          // server addresses that were saved before the agent restarted
	client       *nodeproto.Client // set by Run
}

// Run runs this host as a node of the cluster of cfg.Servers until ctx is done. If the host is not a node yet, it
// joins with cfg.Token first. Containers keep running when Run returns, unless the host is shutting down.
func Run(ctx context.Context, cfg Config) error {
	return RunWithGracefulShutdown(ctx, func(ctx context.Context, shutdown *node.Shutdown) error {
		cfg.Shutdown = shutdown
		return run(ctx, cfg)
	})
}

func run(ctx context.Context, cfg Config) error {
	if err := engine.CheckHost(cfg.DockerHost); err != nil {
		return err // fail before the token is used up
	}
	cfg.Servers = joinclient.WithPorts(cfg.Servers)
	gctune.Limit()
	release, err := datadir.Lock(cfg.DataDir)
	if err != nil {
		return err
	}
	defer release()
	n, err := loadOrJoin(ctx, cfg)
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

// Run runs the node until ctx is done.
func (n *Node) Run(ctx context.Context) error {
	dir := filepath.Join(n.DataDir, "node")
	open := n.Open
	if open == nil {
		open = n.openLocalHost
		avoidOOMKiller(n.Log)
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
	client := nodeproto.New(n.Servers, n.Identity.ToServers)
	client.SetServers(n.knownServers)
	n.client = client
	g, ctx := errgroup.WithContext(ctx)
	for _, task := range host.Tasks {
		g.Go(func() error { return task(ctx) })
	}
	config := n.nodeConfig(host, client, listener.Addr().String())
	parts := n.featureConfig(host, dir)
	config.Features = parts.List
	handler := newHandler(&parts, n.metricsHandler(host, client))
	serve := func(l net.Listener) { g.Go(func() error { return n.serve(ctx, l, handler) }) }
	serve(listener)
	if host.Encryption != nil {
		port := listener.Addr().(*net.TCPAddr).AddrPort().Port()
		config.Subscribers = append(config.Subscribers, n.gatewaySubscriber(port, serve))
	}
	g.Go(func() error { return n.renewCertificate(ctx, client) })
	g.Go(func() error { return node.Run(ctx, config) })
	return g.Wait()
}

func (n *Node) featureConfig(host Host, dir string) features.Config {
	config := features.Config{Runtime: host.Runtime, Eviction: n.Eviction, Host: host.Host}
	config.Sessions = session.New(host.Runtime, dir, n.Log)
	config.Tasks = volumetask.New(volumetask.Config{
		Node:      n.Name,
		Servers:   n.client,
		Runtime:   host.Runtime,
		Dir:       filepath.Join(dir, tasksDir),
		DialPeer:  n.Identity.DialNode,
		HasRestic: host.HasRestic,
		Eviction:  n.Eviction,
		ReadOnly:  n.Drill != nil,
		Log:       n.Log,
	})
	if n.Drill == nil {
		config.WAL = &wal.Config{
			Node:     n.Name,
			Servers:  n.client,
			Runtime:  host.Runtime,
			CacheDir: filepath.Join(dir, tasksDir, "wal-cache"),
			Log:      n.Log,
		}
	}
	if nodeCert, ok := n.Identity.(*pki.NodeCertificate); ok {
		config.CertificateExpires = nodeCert.Expires
	}
	config.Builds = n.newBuildRunner(host, dir)
	config.DeletedLogs = logarchive.Open(dir, n.Limits.deletedLogsSize(), n.Log)
	return config
}

func (n *Node) newBuildRunner(host Host, dir string) *build.Runner {
	return build.New(build.Config{
		Node:     n.Name,
		Servers:  n.client,
		Runtime:  host.Runtime,
		DialPeer: n.Identity.DialNode,
		Logs:     logarchive.OpenBuilds(dir, n.Log),
		Eviction: n.Eviction,
		Log:      n.Log,
	})
}

// nodeConfig configures package node for this host. address is where the agent listens.
func (n *Node) nodeConfig(host Host, client *nodeproto.Client, address string) node.Config {
	return node.Config{
		Name:             n.Name,
		Cluster:          n.Cluster,
		Address:          address,
		NodeIP:           n.NodeIP,
		Version:          n.Version,
		DataDir:          filepath.Join(n.DataDir, "node"),
		Client:           client,
		ServersChanged:   n.saveServers,
		ServerCAReported: n.onCAAnnounced(),
		Runtime:          host.Runtime,
		Subscribers:      host.Subscribers,
		Secrets:          host.Secrets,
		ShutDownRouter:   host.ShutDownRouter,
		Ping:             host.Ping,

		BootTime: host.BootTime,
		ScanHost: host.ScanHost,
		Reserved: n.Limits.reserved(),
		Shutdown: n.Shutdown,

		Metrics: n.Registry,
		Log:     n.Log,
	}
}

// renewCertificate renews the certificate until ctx is done. A node that runs inside a server process has a certificate
// that renews itself.
func (n *Node) renewCertificate(ctx context.Context, client *nodeproto.Client) error {
	nodeCert, ok := n.Identity.(*pki.NodeCertificate)
	if !ok {
		return nil
	}
	return nodeCert.Renew(ctx, pki.Issuer{
		Sign: func(ctx context.Context, request []byte) (cert, caPEM []byte, err error) {
			resp, err := client.Renew(ctx, nodeproto.RenewRequest{Request: string(request)})
			return []byte(resp.Certificate), []byte(resp.CA), err
		},
		Confirm: func(ctx context.Context, hash string) error {
			_, err := client.Renew(ctx, nodeproto.RenewRequest{TrustedCA: hash})
			return err
		},
	}, n.Log)
}

// onCAAnnounced returns the function to call when a server announces the cluster's current CA. It returns nil if the
// node's certificate renews itself.
func (n *Node) onCAAnnounced() func(hash string) {
	if nodeCert, ok := n.Identity.(*pki.NodeCertificate); ok {
		return nodeCert.ObserveBundleHash
	}
	return nil
}
