//go:build linux

package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/trust"
)

// caCommand returns the commands that rotate the cluster's CA.
func caCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: managementSummaries["ca"],
		Long: `Rotate the CA that servers, nodes and kubeconfigs use to authenticate each other. A rotation causes
no downtime, and has three steps:

  1. rotate   Create a new CA that signs all new certificates. The old CA stays trusted, but its key
              is deleted. Servers and nodes renew their certificates automatically within a minute.
  2. status   Show which servers and nodes still use the old CA.
  3. finish   Stop trusting the old CA. Fails if any servers or nodes still need it, and lists them.

"finish" also invalidates the join tokens and kubeconfig copies that were created before "rotate".
"rotate" writes a new kubeconfig on each server: distribute it again. Tokens from "mainstay user"
stay valid, but their kubeconfigs need the new <data-dir>/ca.crt.

Run this command on a server, as root or as the user that the server runs as.`,
		Example: `  # Rotate the CA
  mainstay ca rotate
  mainstay ca status
  mainstay ca finish

  # Finish without waiting for a node that is permanently gone
  mainstay ca finish --exclude n7`,
	}
	return command.Parent(cmd, caStatusCommand(), caRotateCommand(), caFinishCommand())
}

func caStatusCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the current CA and the progress of a rotation",
		Example: `  mainstay ca status
  mainstay ca status -o json`,
		Args: command.NoArgs,
	}
	addAdminFlags(cmd.Flags(), &client)
	printText := func(w io.Writer, s trust.Status) error { return printCAStatus(w, s, time.Now()) }
	return printsResponse(cmd, &client, admin.Client.CAStatus, printText)
}

func caRotateCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:     "rotate",
		Short:   "Create a new CA; the old one stays trusted",
		Example: `  mainstay ca rotate`,
		Args:    command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := client.RotateCA(cmd.Context())
			if err != nil {
				return err
			}
			return printCAStatus(cmd.OutOrStdout(), status, time.Now())
		},
	}
	addAdminFlags(cmd.Flags(), &client)
	return cmd
}

func caFinishCommand() *cobra.Command {
	var client admin.Client
	var excluded []string
	cmd := &cobra.Command{
		Use:   "finish",
		Short: "Stop trusting the old CA, once no server or node needs it",
		Example: `  # Finish a rotation
  mainstay ca finish

  # Finish although nodes n7 and n8 still use the old CA
  mainstay ca finish --exclude n7,n8`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := client.FinishRotation(cmd.Context(), excluded)
			if err != nil {
				return err
			}
			return printCAStatus(cmd.OutOrStdout(), status, time.Now())
		},
	}
	addAdminFlags(cmd.Flags(), &client)
	cmd.Flags().StringSliceVar(&excluded, "exclude", nil,
		"`NAMES` of nodes and servers not to wait for; they lose access, so a node then needs a new token, "+
			"and a server must be removed and join again")
	command.AddFlagAlias(cmd.Flags(), "exclude", "leave-behind")
	return cmd
}

// printCAStatus prints the CA's status, and what to do next.
func printCAStatus(w io.Writer, s trust.Status, now time.Time) error {
	fmt.Fprintf(w, "CA         %s, expires %s\n", s.CA, s.Expires.UTC().Format(time.DateOnly))
	if s.Since == nil {
		_, err := fmt.Fprintln(w, "Rotation   not in progress; start one with `mainstay ca rotate`")
		return err
	}
	since := max(0, now.Sub(*s.Since)).Round(time.Second)
	fmt.Fprintf(w, "Old CA     %s, still trusted; rotation started %s ago\n", s.Previous, since)
	fmt.Fprintf(w, "Renewed    %d of %d servers and nodes\n", s.Servers+s.Nodes-len(s.Pending), s.Servers+s.Nodes)
	if len(s.Pending) > 0 {
		fmt.Fprintln(w)
		table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
		fmt.Fprintln(table, "WAITING FOR\tROLE\tREASON")
		for _, m := range s.Pending {
			fmt.Fprintf(table, "%s\t%s\t%s\n", m.Name, m.Role, m.Reason)
		}
		if err := table.Flush(); err != nil {
			return err
		}
		_, err := fmt.Fprintln(w, "\nWhen all have renewed their certificates, run: mainstay ca finish")
		return err
	}
	if s.Tokens > 0 {
		fmt.Fprintf(w,
			"Tokens     %d from before the rotation will be invalidated; see `mainstay token list`\n", s.Tokens)
	}
	_, err := fmt.Fprintln(w, "\nThe old CA is no longer in use. Run `mainstay ca finish` to stop trusting it, "+
		"and to invalidate older tokens and kubeconfig copies.")
	return err
}
