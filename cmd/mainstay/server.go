package main

import (
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/gitsync/load/child"
	"github.com/mainstay-cluster/mainstay/server"
)

// serverCommand returns the command that runs a server of the control plane, and those that administer servers.
func serverCommand() *cobra.Command {
	cfg := server.Config{Version: cli.Build().Version, Program: child.Self}
	var logs logging
	cmd := &cobra.Command{
		Use:     "server --repo PATH|URL | --serve-git | --join HOST:PORT --token TOKEN",
		GroupID: cli.GroupRun,
		Short:   "Run a server of the control plane on this machine; nodes join it by mainstay agent",
		Long: `Runs a server of the control plane: it follows the repository, decides what runs where, and answers the
API. Containers run on nodes: machines that join it by "mainstay agent", with a token made here.

The first server begins a cluster. Others join it by --join, with the address of any server and a token made there by
"mainstay token create --role server". Three servers survive the loss of one, five the loss of two. A server that
joins without --repo follows the cluster's repository. To start a server again, use the same command.

It writes a kubeconfig to <data-dir>/kubeconfig. Commands such as "mainstay token" reach it through
<data-dir>/admin.sock, as root or as its own user only.`,
		Example: `  mainstay server --repo https://git.example.com/ops/deploy.git
  mainstay server --repo git@git.example.com:ops/deploy.git --advertise control.example.com:7443
  mainstay token create --role agent         on the same machine: what nodes join with
  mainstay token create --role server        what further servers join with
  mainstay server --join control.example.com:7443 --token mainstay1.…
  mainstay server list                       the servers, which one leads, how far each is
  mainstay server remove control-2-r5k0e     when it is not to come back`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg.Log = logs.logger(os.Stderr)
			cfg.Git.Token = os.Getenv(gitToken)
			return server.Run(cmd.Context(), cfg)
		},
	}
	f := cmd.Flags()
	addServerFlags(f, &cfg)
	addMemberFlags(f, &cfg)
	f.StringVar(&cfg.Listen, "listen", ":7443", "address of the API")
	logs.addFlag(f)
	cmd.AddCommand(serverListCommand(), serverRemoveCommand(), serverTransferCommand(), serverRecoverCommand())
	return cmd
}

// addMemberFlags adds the flags for a cluster of several servers.
func addMemberFlags(f *pflag.FlagSet, cfg *server.Config) {
	f.StringSliceVar(&cfg.Join, "join", nil,
		"`HOST[:PORT]` of one or more servers to join, needed only the first time; the default port is 7443")
	f.StringVar(&cfg.Token, "token", "",
		"join token, needed only the first time; use $MAINSTAY_TOKEN to keep it out of process lists")
	f.BoolVar(&cfg.NonVoter, "non-voter", false,
		"join as a non-voter: it serves reads and does not count towards the quorum")
	f.StringVar(&cfg.Name, "name", "", "name of this server (default: the host name and a random suffix)")
}
