package main

import (
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/backup"
	"github.com/mainstay-cluster/mainstay/server/admin"
)

// managementCommands returns the commands that run and administer servers and nodes.
func managementCommands() []*cobra.Command {
	return []*cobra.Command{
		upCommand(), serverCommand(), agentCommand(), tokenCommand(), caCommand(), snapshotCommand(), resetCommand(),
		drillCommand(), cleanupCommand(), userCommand(), alertsCommand(), webhookCommand(),
		routerCommand(), fallbackDNSCommand(), wireGuardCommand(),
	}
}

func backupNowCommand() *cobra.Command {
	var client admin.Client
	cmd := backup.NowCommand(&client)
	addAdminFlags(cmd.Flags(), &client)
	return cmd
}
