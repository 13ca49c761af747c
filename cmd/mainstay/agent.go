//go:build linux

package main

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/version"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/packaging/systemd"
)

// agentCommand returns the command that runs the node agent.
func agentCommand() *cobra.Command {
	cfg := daemon.Config{Version: version.Build().Version}
	var logs logOptions
	var cleanup bool
	var nodeIP string
	cmd := &cobra.Command{
		Use:   "agent --server HOST:PORT[,HOST:PORT]",
		Short: managementSummaries["agent"],
		Long: `Run the node agent. It joins this host to a cluster, and runs the Pods that are scheduled to it on
the local Docker Engine. It requires root.

The first start requires a join token: create one on a server with "mainstay token create --role
agent". After that, the agent authenticates with a certificate that it renews automatically, and
discovers the other servers.

Containers keep running when the agent is stopped or no server is reachable.`,
		Example: `  # Join a cluster
  mainstay agent --server control.example.com:7443 --token mainstay1.…

  # Start a node that has already joined
  mainstay agent --server control.example.com:7443`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := cmp.Or(cfg.Eviction.Validate(), requireRoot()); err != nil {
				return err
			}
			runtime.MemProfileRate = 0 // only servers can be profiled, and the samples take memory
			cfg.Log = logs.logger(os.Stderr)
			if cleanup {
				isService := !daemon.HasJoined(cfg.DataDir) && daemon.HasJoined(systemd.AgentDataDir)
				if isService && !cmd.Flags().Changed("data-dir") {
					cfg.DataDir = systemd.AgentDataDir
				}
				return daemon.Cleanup(cmd.Context(), cfg)
			}
			if len(cfg.Servers) == 0 {
				return errors.New("no server specified: use --server HOST:PORT")
			}
			if cfg.NodeIP, err = parseNodeIP(nodeIP); err != nil {
				return err
			}
			return daemon.Run(cmd.Context(), cfg)
		},
	}
	f := cmd.Flags()
	addAgentFlags(f, &cfg)
	f.StringVar(&nodeIP, "node-ip", "",
		"`IP` address of this node (default: the source address of its connections to the servers)")
	logs.addFlag(f)
	addFormerCleanupFlags(f, &cleanup, &cfg.DeleteVolumes)
	return addInstallFlag(cmd)
}

// parseNodeIP parses the value of --node-ip. It returns the zero Addr for "".
func parseNodeIP(text string) (netip.Addr, error) {
	if text == "" {
		return netip.Addr{}, nil
	}
	address, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if err != nil {
		return netip.Addr{}, errors.New("--node-ip must be an IP address of this host")
	}
	if address.Zone() != "" || address.Is6() && address.IsLinkLocalUnicast() {
		return netip.Addr{}, errors.New("--node-ip must not be a link-local IPv6 address")
	}
	return address.Unmap(), nil
}

// addRegistryConfig adds --registry-config, for commands that pull images.
func addRegistryConfig(f *pflag.FlagSet, path *string) {
	f.StringVar(path, "registry-config", "", "`FILE` with registry credentials, "+
		"in the format of Docker's config.json; reread on each use, and takes precedence over the user's Docker config")
}

// addNoPacketCapture adds --no-packet-capture, for commands that run a node.
func addNoPacketCapture(f *pflag.FlagSet, isOff *bool) {
	f.BoolVar(isOff, "no-packet-capture", false, "do not read HTTP responses from a packet socket; "+
		"errors that bypass the router then fail no commit and raise no alert")
}

// addAgentFlags adds the flags that are stored directly in cfg.
func addAgentFlags(f *pflag.FlagSet, cfg *daemon.Config) {
	f.StringSliceVar(&cfg.Servers, "server", nil,
		"`HOST[:PORT]` of one or more servers (default port 7443); the others are discovered")
	f.Var(&cfg.Token, "token",
		"join `TOKEN`, required only on the first start; use $MAINSTAY_TOKEN to keep it out of process lists")
	f.StringVar(&cfg.DataDir, "data-dir", client.DefaultDataDir(), "`DIRECTORY` in which the node stores its state")
	f.StringVar(&cfg.DockerHost, "docker-host", "",
		"`ADDRESS` of the Docker Engine (default: $DOCKER_HOST, or the standard socket)")
	f.StringVar(&cfg.NodeName, "node-name", "", "`NAME` of this node (default: the hostname)")
	addRegistryConfig(f, &cfg.RegistryConfig)
	addNoPacketCapture(f, &cfg.NoPacketCapture)
	addEvictionFlags(f, &cfg.Eviction)
	addLimitFlags(f, &cfg.Limits)
}
