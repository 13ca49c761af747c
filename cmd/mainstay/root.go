package main

import (
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/version"
)

// root returns the whole command tree for this operating system.
func root() *cobra.Command { return newRoot(managementCommands()) }

// newRoot returns a command tree with the client commands and the given cluster management commands.
func newRoot(management []*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mainstay",
		Short: "Keep a cluster in sync with a Git repository",
		Long: `Mainstay keeps a cluster of Docker hosts in sync with a Git repository: what you push is what runs.

Workloads are changed only through Git. "up" and the cluster management commands administer servers
and nodes; the other commands change no objects.

Every flag can also be set with an environment variable (--data-dir with MAINSTAY_DATA_DIR) or in a
YAML file (--config).

Exit codes:
  0  success
  1  negative result: differences found, commit rejected or failed, object not found
  2  error; "plan" also exits with 2 if the commit would be rejected`,
		Example: `  # Set up a repository
  mainstay init ~/deploy

  # Run a single-node cluster from it
  mainstay up --repo ~/deploy

  # Show sync status and health
  mainstay status

  # Preview the effect of your local changes
  mainstay plan

  # Push, and wait for the rollout
  git push && mainstay wait`,
		Version: version.Build().Version,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddGroup(command.Groups()...)
	command.AddConfigFlag(cmd)
	for _, c := range management {
		if c.Name() == "up" || c.Name() == "server" || c.Name() == "agent" {
			groupFlags(c)
		}
	}
	cmd.AddCommand(management...)
	cmd.AddCommand(cli.Commands()...)
	backup, _, _ := cmd.Find([]string{"backup"}) // it is one of the client commands
	backup.AddCommand(backupNowCommand())
	return cmd
}
