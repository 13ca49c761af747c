// Package cli assembles the client commands. They query the API over HTTPS or read the local Git repository, change no
// objects, import no server or node package, and build for Linux, macOS and Windows. Each package below has a group of
// commands, or something that they share. The tests that run whole commands are here.
package cli

import (
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/backup"
	"github.com/mainstay-cluster/mainstay/cli/edit"
	"github.com/mainstay-cluster/mainstay/cli/get"
	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/lint"
	"github.com/mainstay-cluster/mainstay/cli/lock"
	"github.com/mainstay-cluster/mainstay/cli/logs"
	"github.com/mainstay-cluster/mainstay/cli/preview"
	"github.com/mainstay-cluster/mainstay/cli/ps"
	"github.com/mainstay-cluster/mainstay/cli/revert"
	"github.com/mainstay-cluster/mainstay/cli/secrets"
	"github.com/mainstay-cluster/mainstay/cli/session"
	"github.com/mainstay-cluster/mainstay/cli/setup"
	"github.com/mainstay-cluster/mainstay/cli/status"
	"github.com/mainstay-cluster/mainstay/cli/top"
	"github.com/mainstay-cluster/mainstay/cli/version"
	"github.com/mainstay-cluster/mainstay/cli/wait"
)

// Commands returns the client commands.
func Commands() []*cobra.Command {
	return append(edit.NodeCommands(),
		status.Command(), status.HealthCommand(), status.HostsCommand(),
		get.Command(), get.DescribeCommand(), get.EventsCommand(),
		ps.Command(),
		logs.Command(),
		top.Command(),
		session.ExecCommand(), session.PortForwardCommand(), session.OpenCommand(),
		history.Command(), history.DiffCommand(), history.BlameCommand(),
		preview.Command(),
		wait.Command(),
		revert.Command(),
		lint.Command(), lint.RenderCommand(), lock.Command(),
		setup.Command(), setup.FollowCommand(),
		edit.RestartCommand(), edit.RunCommand(), edit.SetCommand(), edit.UpdateCommand(),
		secrets.KeyCommand(), secrets.SecretCommand(),
		backup.Command(),
		version.Command(),
	)
}
