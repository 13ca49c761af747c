package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/node/router"
)

// routerCommand runs the HTTP router of a node. Only agents start it.
func routerCommand() *cobra.Command {
	cfg := router.Config{Access: os.Stdout}
	var logs logging
	cmd := &cobra.Command{
		Use:    "router",
		Hidden: true,
		Short:  "Route external HTTP requests to Pods; agents start this",
		Args:   cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Log = logs.logger(os.Stderr)
			return router.Run(cmd.Context(), cfg)
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.Dir, "dir", "", "directory that the agent shares with its routers")
	f.IntVar(&cfg.Number, "number", 1, "this router takes over from routers with lower numbers")
	f.StringVar(&cfg.Program, "program", "", "what identifies this program")
	logs.addFlag(f)
	return cmd
}
