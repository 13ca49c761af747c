package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/members"
	"github.com/mainstay-cluster/mainstay/server/recovery"
)

// onServer adds the flag that selects a server on this machine.
func onServer(f *pflag.FlagSet, client *admin.Client) {
	f.StringVar(&client.DataDir, "data-dir", cli.DefaultDataDir(), "the server's data directory")
}

func serverListCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the servers with their roles, reachability and lag",
		Long: `Lists the servers as the one on this machine knows them. It works without a majority, too. Run it on a
server, as root or as the user the server runs as.

LAG counts the entries of the log that a server lacks; LEVEL is the newest format level that its version reads, which
matters while servers are upgraded. A Pending server was let in by a token and is no member yet.`,
		Example: `  mainstay server list
  mainstay server list -o json`,
		Args: cli.NoArgs,
	}
	output := cli.AddOutput(cmd)
	onServer(cmd.Flags(), &client)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := client.Servers(cmd.Context())
		if err != nil {
			return err
		}
		return output.Write(cmd.OutOrStdout(), list, func(out io.Writer) error { return printServers(out, list) })
	}
	return cmd
}

func printServers(out io.Writer, list []members.Member) error {
	if err := printTable(out, list); err != nil {
		return err
	}
	voters, reached := 0, 0
	for _, m := range list {
		if m.Role == members.Voter {
			voters++
			if m.Reached {
				reached++
			}
		}
	}
	if needed := voters/2 + 1; reached < needed {
		fmt.Fprintf(out, "\nNo quorum: %d of %d voters answer, %d are needed. "+
			"Nothing can be changed; nodes run on with what they have.\n"+
			"Bring the others back. If they are lost for good: mainstay server recover --help\n",
			reached, voters, needed)
	}
	return nil
}

func printTable(out io.Writer, list []members.Member) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "NAME\tADDRESS\tROLE\tLEADER\tREACHED\tLAG\tVERSION\tLEVEL")
	for _, m := range list {
		lag, level := "-", "-"
		if m.Reached {
			lag = fmt.Sprint(m.Lag)
		}
		if m.Level > 0 {
			level = fmt.Sprint(m.Level)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			m.Name, m.Address, m.Role, yesNo[m.Leader], yesNo[m.Reached], lag, m.Version, level)
	}
	return w.Flush()
}

// yesNo formats a bool in tables.
var yesNo = map[bool]string{true: "yes", false: "no"}

func serverRemoveCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a server from the cluster permanently",
		Long: `Takes a server out of the cluster, whether it runs or is lost. Its data directory cannot be reused: to
make that machine a server again, empty the directory and join anew. Run it on any server that stays, as root or as
the user the server runs as.

It is refused if the servers that answer would not be a majority of those left. It is refused for the leader, too:
hand over first, by "mainstay server transfer".`,
		Example: `  mainstay server remove control-2-r5k0e`,
		Args:    cli.OneArg("the NAME of a server"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := client.RemoveServer(cmd.Context(), args[0]); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "server %s is removed; its data directory is of no more use\n", args[0])
			return nil
		},
	}
	onServer(cmd.Flags(), &client)
	return cmd
}

func serverTransferCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "transfer [NAME]",
		Short: "Transfer leadership to the named server, or to any that is up to date",
		Long: `Hands leadership to another server, e.g. before you stop the leader's machine for maintenance. Nothing
is interrupted. A leader that is stopped by SIGTERM hands over by itself. Run it on any server, as root or as the user
the server runs as.`,
		Example: `  mainstay server transfer
  mainstay server transfer control-2-r5k0e`,
		Args: cli.AtMostOneArg("the NAME of a server"),
		RunE: func(cmd *cobra.Command, args []string) error {
			to := ""
			if len(args) > 0 {
				to = args[0]
			}
			done, err := client.TransferLeadership(cmd.Context(), to)
			if err != nil {
				return err
			}
			said := "handed over; `mainstay server list` shows who leads now"
			if !done {
				said = to + " leads already"
			}
			fmt.Fprintln(cmd.OutOrStdout(), said)
			return nil
		},
	}
	onServer(cmd.Flags(), &client)
	return cmd
}

func serverRecoverCommand() *cobra.Command {
	var dataDir string
	var sure bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Continue with one server after the majority is permanently lost",
		Long: `For when more than half of the voting servers are lost for good. Stop a server that is left, and run
this on its machine. With --give-up-the-others, it makes that server the only one of the cluster; what only the lost
servers had is lost. Others join it anew.

Without the flag it changes nothing: it shows which servers answer, and the newest entry in this one's log. If several
servers are left, recover the one whose newest entry has the highest number. It is refused if the servers that answer
are a majority.

The Cluster's condition MajorityLost, an Event, and recoveries.log in the data directory record it. The servers given
up must never run again on their data: one that reaches this server is told so and ends, but a majority of them could
go on as a second cluster.`,
		Example: `  mainstay server recover                            look, change nothing
  mainstay server recover --give-up-the-others       then start the server as before`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			step := recovery.TakeSurvey
			if sure {
				step = recovery.Recover
			}
			found, err := step(cmd.Context(), dataDir)
			if len(found.Members) > 0 {
				_ = printTable(cmd.OutOrStdout(), found.Members)
				fmt.Fprintf(cmd.OutOrStdout(), "\nThis is server %s; the newest entry in its log is %d.\n",
					found.Server, found.Index)
			}
			if err != nil {
				return err
			}
			next := "Nothing was changed. To go on with this server alone: mainstay server recover --give-up-the-others"
			if sure {
				next = fmt.Sprintf("Recovered. Start this server as before; on the machines of the others (%s), "+
					"move the data directories away, and join them again.", strings.Join(found.Lost(), ", "))
			}
			fmt.Fprintln(cmd.OutOrStdout(), next)
			return nil
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", cli.DefaultDataDir(), "the stopped server's data directory")
	cmd.Flags().BoolVar(&sure, "give-up-the-others", false,
		"recover now; the other servers must never run on their old data again")
	return cmd
}
