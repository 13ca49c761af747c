//go:build linux

package main

import (
	"net/netip"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/node/router"
)

// routerCommand returns the hidden command that runs a node's HTTP router. Only agents run this command.
func routerCommand() *cobra.Command {
	cfg := router.Config{AccessLog: os.Stdout}
	var logs logOptions
	cmd := &cobra.Command{
		Use:    "router",
		Hidden: true,
		Short:  "Route external HTTP requests to Pods (started by the agent)",
		Args:   command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			runtime.MemProfileRate = 0 // as in the agent
			cfg.Log = logs.logger(os.Stderr)
			cfg.OnRelayOpen = func() {
				if err := router.DropRawSockets(); err != nil {
					cfg.Log.Warn("cannot give up the capability NET_RAW", "err", err)
				}
			}
			return router.Run(cmd.Context(), cfg)
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.Dir, "dir", "", "directory that the agent shares with its routers")
	f.IntVar(&cfg.Number, "number", 1, "generation of this router; it takes over from routers with lower numbers")
	f.StringVar(&cfg.Program, "program", "", "identifier of this binary")
	f.TextVar(&cfg.Relay, "relay", netip.AddrPort{}, "address of the relay for IPv6 clients")
	logs.addFlag(f)
	return cmd
}
