//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/recovery"
)

// addAdminFlags adds the flag that selects a server on this host.
func addAdminFlags(f *pflag.FlagSet, server *admin.Client) {
	f.StringVar(&server.DataDir, "data-dir", client.DefaultDataDir(), "the server's data `DIRECTORY`")
}

// printsResponse completes a command that asks a server, and prints the response in the format of --output.
func printsResponse[T any](
	cmd *cobra.Command, server *admin.Client,
	ask func(admin.Client, context.Context) (T, error), printText func(io.Writer, T) error,
) *cobra.Command {
	format := output.AddFlag(cmd)
	kubeconfig := cmd.Flags().String("kubeconfig", "", "the kubeconfig `FILE` in the server's data directory")
	command.ReadOnlyFromArgs(cmd.Flags(), "kubeconfig") // elsewhere it may be a user's, or that of another cluster
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *kubeconfig != "" {
			server.DataDir = filepath.Dir(*kubeconfig)
		}
		response, err := ask(*server, cmd.Context())
		if err != nil {
			return err
		}
		return format.Write(cmd.OutOrStdout(), response, func(w io.Writer) error { return printText(w, response) })
	}
	return cmd
}

func serverListCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List servers with their roles, reachability and lag",
		Long: `List the cluster's servers, as seen by the server on this host. This also works without a quorum.

LAG is the number of log entries that a server is behind. LEVEL is the newest storage format level
that its version supports, which matters during upgrades. A Pending server has been admitted with a
token, but is not a member yet. If any server encrypts its data directory, the keys are listed too.

Run this command on a server, as root or as the user that the server runs as.`,
		Example: `  mainstay server list
  mainstay server list -o json`,
		Args: command.NoArgs,
	}
	addAdminFlags(cmd.Flags(), &client)
	return printsResponse(cmd, &client, admin.Client.Servers, printServers)
}

func printServers(out io.Writer, list []quorum.Member) error {
	if err := printMemberTable(out, list); err != nil {
		return err
	}
	printEncryption(out, list)
	if q := quorum.Of(list); q.IsLost() {
		fmt.Fprintf(out, "\nNo quorum: %d of %d voters are reachable, %d are required. The cluster is read-only; "+
			"running Pods are not affected.\nRestart the missing servers. If they are permanently lost, "+
			"see `mainstay server recover --help`.\n",
			q.Reachable, q.Voters, q.Required)
	}
	return nil
}

// printEncryption says whom each reachable server's data directory is encrypted for, if any is encrypted.
func printEncryption(out io.Writer, list []quorum.Member) {
	if !slices.ContainsFunc(list, func(m quorum.Member) bool { return len(m.EncryptedFor) > 0 }) {
		return
	}
	fmt.Fprintln(out)
	for _, m := range list {
		if len(m.EncryptedFor) > 0 {
			fmt.Fprintf(out, "%s: %s\n", m.Name, describeEncryption(m.EncryptedFor))
		} else if m.Reachable {
			fmt.Fprintf(out, "%s: not encrypted\n", m.Name)
		}
	}
}

func printMemberTable(out io.Writer, list []quorum.Member) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "NAME\tADDRESS\tROLE\tLEADER\tREACHABLE\tLAG\tVERSION\tLEVEL")
	for _, m := range list {
		lag, level := "-", "-"
		if m.Reachable {
			lag = fmt.Sprint(m.Lag)
		}
		if m.Level > 0 {
			level = fmt.Sprint(m.Level)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			m.Name, m.Address, m.Role, yesNo[m.Leader], yesNo[m.Reachable], lag, m.Version, level)
	}
	return w.Flush()
}

// yesNo formats a bool in tables.
var yesNo = map[bool]string{true: "yes", false: "no"}

func serverRemoveCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "Permanently remove a server from the cluster",
		Long: `Permanently remove a server from the cluster, whether it is running or lost. Its store cannot be
reused: to add that host again, run "mainstay reset --identity" on it and join with a token.

The command fails if the remaining reachable servers would not have a quorum. To remove the leader,
first transfer leadership with "mainstay server transfer".

Run this command on one of the remaining servers, as root or as the user that the server runs as.`,
		Example: `  mainstay server remove control-2-r5k0e`,
		Args:    command.OneArg("a server NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := client.RemoveServer(cmd.Context(), args[0]); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "server %s removed; its store cannot be reused\n", args[0])
			return nil
		},
	}
	addAdminFlags(cmd.Flags(), &client)
	return cmd
}

func serverTransferCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "transfer [NAME]",
		Short: "Transfer leadership to another server",
		Long: `Transfer leadership to the named server, or to any server that is up to date, for example before
maintenance on the leader's host. This causes no downtime. A leader that receives SIGTERM transfers
leadership automatically.

Run this command on a server, as root or as the user that the server runs as.`,
		Example: `  mainstay server transfer
  mainstay server transfer control-2-r5k0e`,
		Args: command.AtMostOneArg("a server NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			target := append(args, "")[0]
			transferred, err := client.TransferLeadership(cmd.Context(), target)
			if err != nil {
				return err
			}
			message := "leadership transferred; `mainstay server list` shows the new leader"
			if !transferred {
				message = target + " is already the leader"
			}
			fmt.Fprintln(cmd.OutOrStdout(), message)
			return nil
		},
	}
	addAdminFlags(cmd.Flags(), &client)
	return cmd
}

func serverRecoverCommand() *cobra.Command {
	var dataDir string
	var force bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from a permanent loss of quorum",
		Long: `Recover a cluster that has permanently lost its quorum. Stop one of the surviving servers, and run
this command on its host.

Without --force-new-cluster, the command changes nothing: it shows which servers are reachable, and
the last index in this server's log. If several servers survived, recover the one with the highest
index.

With --force-new-cluster, this server becomes the only member of the cluster, and the others must
join again. Writes that reached only the lost servers are gone. The command fails if the reachable
servers have a quorum.

The recovery is recorded in the Cluster's MajorityLost condition, in an Event, and in
<data-dir>/recoveries.log. Never start the removed servers with their old data again: one that
reaches this server exits, but a majority of them could continue as a second cluster.`,
		Example: `  # Check the state of the servers, without changing anything
  mainstay server recover

  # Make this server the only member; then start it as usual
  mainstay server recover --force-new-cluster`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			step := recovery.TakeSurvey
			if force {
				step = recovery.ForceNewCluster
			}
			key, err := loadKeyFile(cmd)
			if err != nil {
				return err
			}
			survey, err := step(cmd.Context(), dataDir, key)
			if len(survey.Members) > 0 {
				_ = printMemberTable(cmd.OutOrStdout(), survey.Members)
				fmt.Fprintf(cmd.OutOrStdout(), "\nThis is server %s; its last log index is %d.\n",
					survey.Server, survey.Index)
			}
			if err != nil {
				return err
			}
			next := "Nothing was changed. To continue with only this server, run: " +
				"mainstay server recover --force-new-cluster"
			if force {
				next = fmt.Sprintf("Recovered. Start this server as usual. On the other servers (%s), "+
					"run `mainstay reset --identity` and join them again.", strings.Join(survey.OtherServers(), ", "))
			}
			fmt.Fprintln(cmd.OutOrStdout(), next)
			return nil
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", client.DefaultDataDir(), "the stopped server's data `DIRECTORY`")
	cmd.Flags().BoolVar(&force, "force-new-cluster", false,
		"make this server the only member; the removed servers must never run with their old data again")
	addKeyFileFlag(cmd, "encrypts the data directory")
	command.AddFlagAlias(cmd.Flags(), "force-new-cluster", "give-up-the-others")
	return cmd
}
