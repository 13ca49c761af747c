package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/version"
)

// commonRules ends the help of the root command.
const commonRules = `A NAME is what "ps" or "get" prints: web, shop/web or deployment/web.
Flags can also be set with variables (MAINSTAY_DATA_DIR for --data-dir) or in a file (--config).
Exit codes: 0 for success, 1 for a negative result (differences, failed, not found), 2 for an error.`

// root returns the whole command tree for this operating system.
func root() *cobra.Command { return newRoot(managementCommands()) }

// newRoot returns a command tree with the client commands and the given cluster management commands.
func newRoot(management []*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "mainstay",
		Short:   "Keep a cluster in sync with a Git repository",
		Long:    `Mainstay runs the Compose files or Kubernetes manifests of a repository: what you push is what runs.`,
		Version: version.Build().Version,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	command.AddConfigFlag(cmd)
	for _, c := range management {
		if slices.Contains([]string{"up", "server", "agent"}, c.Name()) {
			groupFlags(c)
		}
	}
	cmd.AddCommand(management...)
	cmd.AddCommand(cli.Commands()...)
	backup, _, _ := cmd.Find([]string{"backup"}) // it is one of the client commands
	backup.AddCommand(backupNowCommand())
	listCommandsByGroup(cmd)
	return cmd
}

// listCommandsByGroup replaces the usage of the root command, but not that of its subcommands.
func listCommandsByGroup(root *cobra.Command) {
	defaultUsage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd.HasParent() {
			return defaultUsage(cmd)
		}
		const format = "Usage:\n  mainstay COMMAND [flags]\n%s\nFlags:\n%s\n%s\n"
		flags := root.LocalFlags().FlagUsages()
		_, err := fmt.Fprintf(cmd.OutOrStderr(), format, command.ListCommands(root), flags, commonRules)
		return err
	})
}
