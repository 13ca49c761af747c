//go:build linux

package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/packaging/systemd"
	"github.com/mainstay-cluster/mainstay/server"
)

func cleanupCommand() *cobra.Command {
	var o upOptions
	cmd := &cobra.Command{
		Use:   "cleanup",
		Short: managementSummaries["cleanup"],
		Long: `Remove the containers, networks and firewall rules that "mainstay up", an agent or a drill has created
on this host. Stop that process first. An agent also loses its identity. Volumes stay, except those
of a drill. It requires root.

If the data directory of "mainstay up" is lost, pass its --repo.`,
		Example: `  mainstay cleanup`,
	}
	o.complete(cmd, func() error {
		dir, err := directoryToClean(cmd, systemd.AgentDataDir)
		if err != nil {
			return err
		}
		if !daemon.HasJoined(dir) {
			return server.Cleanup(cmd.Context(), o.cfg)
		}
		return daemon.Cleanup(cmd.Context(), daemon.Config{
			DataDir:       dir,
			DockerHost:    o.cfg.DockerHost,
			DeleteVolumes: o.cfg.DeleteVolumes,
			Log:           o.cfg.Log,
		})
	})
	cmd.Flags().BoolVar(&o.cfg.DeleteVolumes, "delete-volumes", false, "also delete all volumes and their data")
	showOnly(cmd, "data-dir delete-volumes docker-host repo verbose")
	return cmd
}

// directoryToClean returns --data-dir, or serviceDir if only the agent that systemd runs has a cluster here.
func directoryToClean(cmd *cobra.Command, serviceDir string) (string, error) {
	dir := cmd.Flag("data-dir").Value.String()
	isChosen := cmd.Flags().Changed("data-dir") || cmd.Flags().Changed("repo")
	switch {
	case isChosen || daemon.Cluster(serviceDir) == "":
		return dir, nil
	case daemon.Cluster(dir) == "":
		return serviceDir, nil
	}
	return "", fmt.Errorf("this host has two data directories: choose one with --data-dir %s or %s", dir, serviceDir)
}

// addFormerCleanupFlags adds the flags with which `up` and `agent` did what `cleanup` does. The help omits them.
func addFormerCleanupFlags(f *pflag.FlagSet, cleanup, deleteVolumes *bool) {
	for name, value := range map[string]*bool{"cleanup": cleanup, "delete-volumes": deleteVolumes} {
		f.BoolVar(value, name, false, "see `mainstay cleanup`")
		f.Lookup(name).Hidden = true
	}
}
