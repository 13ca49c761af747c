package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/server/agent"
)

// agentCommand runs a node.
func agentCommand() *cobra.Command {
	cfg := agent.Config{Version: cli.Build().Version}
	var logs logging
	var cleanup bool
	var nodeIP string
	cmd := &cobra.Command{
		Use:     "agent --server HOST:PORT[,HOST:PORT]",
		GroupID: cli.GroupRun,
		Short:   "Run this machine's containers for a cluster",
		Long: `Makes this machine a node: it runs the Pods that the cluster's servers bind to it, on the local Docker
Engine.

The first time it needs a token, made on a server by "mainstay token create --role agent". From then on it has a
certificate, which it renews by itself, and it learns of further servers by itself. Containers keep running without
servers, and when the agent is stopped.`,
		Example: `  mainstay agent --server control.example.com:7443 --token mainstay1.…    the first time
  mainstay agent --server control.example.com:7443                        ever after
  mainstay agent --cleanup                   remove all that Mainstay made on this machine; it is no node any more`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := cmp.Or(cfg.Eviction.Check(), needRoot()); err != nil {
				return err
			}
			cfg.Log = logs.logger(os.Stderr)
			if cleanup {
				return agent.Cleanup(cmd.Context(), cfg)
			}
			if len(cfg.Servers) == 0 {
				return errors.New("say where a server is: --server HOST:PORT")
			}
			if cfg.NodeIP, err = parseNodeIP(nodeIP); err != nil {
				return err
			}
			return agent.Run(cmd.Context(), cfg)
		},
	}
	f := cmd.Flags()
	addAgentFlags(f, &cfg)
	f.StringVar(&nodeIP, "node-ip", "",
		"address at which servers and other nodes reach this machine (default: the one it connects to servers from)")
	logs.addFlag(f)
	f.BoolVar(&cleanup, "cleanup", false,
		"remove every container, network and firewall rule that the cluster made here, and this node's identity, "+
			"then exit")
	addDeleteVolumes(f, &cfg.DeleteVolumes)
	return cmd
}

// addDeleteVolumes adds --delete-volumes, for commands that have --cleanup.
func addDeleteVolumes(f *pflag.FlagSet, value *bool) {
	f.BoolVar(value, "delete-volumes", false,
		"with --cleanup: delete the volumes of PersistentVolumeClaims, too, and all data in them")
}

// parseNodeIP parses an address; "" is the zero Addr.
func parseNodeIP(text string) (netip.Addr, error) {
	if text == "" {
		return netip.Addr{}, nil
	}
	address, err := netip.ParseAddr(text)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("--node-ip must be an address of this machine, not %q", text)
	}
	return address, nil
}

// addRegistryConfig adds --registry-config, for commands that pull images.
func addRegistryConfig(f *pflag.FlagSet, path *string) {
	f.StringVar(path, "registry-config", "", "file with logins to image registries, like Docker's config.json; "+
		"read at each use; it takes precedence over this user's own")
}

// addAgentFlags adds the flags that need no parsing of our own.
func addAgentFlags(f *pflag.FlagSet, cfg *agent.Config) {
	f.StringSliceVar(&cfg.Servers, "server", nil,
		"`HOST[:PORT]` of one or more servers, by default on port 7443; the rest are discovered")
	f.StringVar(&cfg.Token, "token", "",
		"join token, needed only the first time; use $MAINSTAY_TOKEN to keep it out of process lists")
	f.StringVar(&cfg.DataDir, "data-dir", cli.DefaultDataDir(), "where the node's state is kept")
	f.StringVar(&cfg.DockerHost, "docker-host", "",
		"address of the Docker Engine (default: $DOCKER_HOST, else its standard socket)")
	f.StringVar(&cfg.NodeName, "node-name", "", "name of this node (default: the host's name)")
	addRegistryConfig(f, &cfg.RegistryConfig)
	addEvictionFlags(f, &cfg.Eviction)
}
