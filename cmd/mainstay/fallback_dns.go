//go:build linux

package main

import (
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/node/daemon"
)

// fallbackDNSCommand returns the hidden command that serves a node's DNS while its agent is down. Only agents run it.
func fallbackDNSCommand() *cobra.Command {
	var server daemon.FallbackDNS
	cmd := &cobra.Command{
		Use:    "fallback-dns",
		Hidden: true,
		Short:  "Serve DNS and restart containers while the agent is down (started by the agent)",
		Args:   command.NoArgs,
		RunE:   func(cmd *cobra.Command, _ []string) error { return server.Run(cmd.Context()) },
	}
	f := cmd.Flags()
	f.StringVar(&server.Cluster, "cluster", "", "ID of the cluster")
	f.StringVar(&server.Node, "node", "", "name of this node")
	f.StringVar(&server.Dir, "dir", "", "directory in which the agent saves the network")
	f.StringVar(&server.DockerHost, "docker-host", "", "address of the Docker Engine")
	return cmd
}
