package daemon

import (
	"context"
	"log/slog"
	"path/filepath"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/dns"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
)

// FallbackDNS identifies the node for which a process serves DNS while the agent is down; see dns.Fallback.
type FallbackDNS struct {
	Cluster string // the cluster's id
	Node    string
	Dir     string // as for OpenHost
}

// config returns the settings that the agent and the process share.
func (f FallbackDNS) config() *dns.Fallback {
	dir, _ := filepath.Abs(f.Dir) // docker.New has done this before
	return &dns.Fallback{
		Cluster: f.Cluster,
		// The flags come first, so that a test binary rejects them.
		Args:      []string{"--cluster=" + f.Cluster, "--node=" + f.Node, "--dir=" + dir, "fallback-dns"},
		AgentLock: lockPrefix + f.Cluster,
	}
}

// Run serves the names that the agent has saved, until another agent takes over.
func (f FallbackDNS) Run(ctx context.Context) error {
	network, err := routing.Saved(f.Dir)
	if err != nil {
		return err
	}
	server := dns.New(dns.Config{Node: f.Node, Fallback: f.config(), Log: slog.New(slog.DiscardHandler)})
	if err := server.Apply(ctx, network, nodeproto.NetworkChange{Full: true}); err != nil {
		return err
	}
	return server.RunFallback(ctx)
}
