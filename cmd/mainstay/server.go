//go:build linux

package main

import (
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/version"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/server"
)

// serverCommand returns the command that runs a control plane server, with the subcommands that administer servers.
func serverCommand() *cobra.Command {
	cfg := server.Config{Version: version.Build().Version, Program: child.Self}
	var logs logOptions
	cmd := &cobra.Command{
		Use:   "server --repo PATH|URL | --serve-git | --join HOST:PORT --token TOKEN",
		Short: managementSummaries["server"],
		Long: `Run a control plane server. It syncs the repository, schedules Pods and serves the API. Containers
run on nodes, which join with "mainstay agent".

The first server creates the cluster. To add another, pass --join with the address of any server,
and a token from "mainstay token create --role server". Three servers tolerate the loss of one, five
the loss of two. A server that joins without --repo uses the cluster's repository. To restart a
server, run the same command again.

The server writes a kubeconfig to <data-dir>/kubeconfig. Commands such as "mainstay token" connect
to <data-dir>/admin.sock, which only root and the server's user can access.`,
		Example: `  # Create a cluster
  mainstay server --repo https://git.example.com/ops/deploy.git

  # Create a cluster that is reached through a DNS name
  mainstay server --repo git@git.example.com:ops/deploy.git --advertise control.example.com:7443

  # On that server, create join tokens for nodes and for more servers
  mainstay token create --role agent
  mainstay token create --role server

  # Add a server to the cluster, with the cluster's key if it has one
  mainstay server --join control.example.com:7443 --token mainstay1.… --key-file mainstay.key

  # List the servers, and permanently remove one
  mainstay server list
  mainstay server remove control-2-r5k0e`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Log = logs.logger(os.Stderr)
			if err := readCredentials(cmd, &cfg); err != nil {
				return err
			}
			return server.Run(cmd.Context(), cfg)
		},
	}
	f := cmd.Flags()
	addServerFlags(f, &cfg)
	addMemberFlags(f, &cfg)
	f.StringVar(&cfg.Listen, "listen", ":7443", "`ADDRESS` to serve the API on")
	logs.addFlag(f)
	cmd.AddCommand(serverListCommand(), serverRemoveCommand(), serverTransferCommand(), serverRecoverCommand())
	cmd.AddCommand(serverProfileCommand())
	return addInstallFlag(cmd)
}

// addMemberFlags adds the flags for a cluster of several servers.
func addMemberFlags(f *pflag.FlagSet, cfg *server.Config) {
	f.StringSliceVar(&cfg.Join, "join", nil,
		"`HOST[:PORT]` of one or more servers to join (default port 7443); required only on the first start")
	f.Var(&cfg.Token, "token",
		"join `TOKEN`, required only on the first start; use $MAINSTAY_TOKEN to keep it out of process lists")
	f.BoolVar(&cfg.NonVoter, "non-voter", false,
		"join as a non-voter, which serves reads but does not count towards the quorum")
	f.StringVar(&cfg.Name, "name", "", "`NAME` of this server (default: the hostname with a random suffix)")
}
