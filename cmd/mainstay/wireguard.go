//go:build linux

package main

import (
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/node/network/wireguard"
)

// wireGuardCommand returns the hidden command that runs a node's WireGuard device. Only agents run it.
func wireGuardCommand() *cobra.Command {
	var process wireguard.Process
	cmd := &cobra.Command{
		Use:    "wireguard-go",
		Hidden: true,
		Short:  "Run the WireGuard device if the kernel has none (started by the agent)",
		Args:   command.NoArgs,
		RunE:   func(cmd *cobra.Command, _ []string) error { return process.Run(cmd.Context()) },
	}
	f := cmd.Flags()
	f.StringVar(&process.Device, "device", "", "name of the device")
	f.StringVar(&process.Dir, "dir", "", "directory in which the agent keeps the keys")
	return cmd
}
