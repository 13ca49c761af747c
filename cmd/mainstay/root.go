package main

import (
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/version"
)

// commonRules ends the help of the root command.
const commonRules = `Only Git changes what runs. "up" and the cluster management commands administer servers and nodes.
Every flag can also be set with a variable (--data-dir with MAINSTAY_DATA_DIR) or a file (--config).

Exit codes:
  0  success
  1  negative result: differences found, commit rejected or failed, object not found
  2  error; "plan" also exits with 2 if the commit would be rejected`

// root returns the whole command tree for this operating system.
func root() *cobra.Command { return newRoot(managementCommands()) }

// newRoot returns a command tree with the client commands and the given cluster management commands.
func newRoot(management []*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mainstay",
		Short: "Keep a cluster in sync with a Git repository",
		Long:  `Mainstay runs the Compose files or Kubernetes manifests of a repository: what you push is what runs.`,
		Example: `  # Deploy a repository with a compose.yaml
  mainstay init && git add -A && git commit -m 'Set up Mainstay'
  sudo mainstay up --repo . --install

  # Deploy a change, and look at the service web
  git push && mainstay wait
  mainstay logs -f web`,
		Version: version.Build().Version,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.SetUsageTemplate(cmd.UsageTemplate() + "{{if not .HasParent}}\n" + commonRules + "\n{{end}}")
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
