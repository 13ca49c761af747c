package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/trust"
)

// caCommand rotates the cluster's certificate authority.
func caCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ca",
		GroupID: cli.GroupRun,
		Short:   "Rotate the cluster's certificate authority, without an outage",
		Long: `Rotates the certificate authority by which servers, nodes and kubeconfigs of the cluster know each
other. Nothing is interrupted:

  1. rotate   makes a new authority, which signs every certificate from then on. The former one is still trusted, but
              its key is deleted. Servers and nodes renew their certificates by themselves, within a minute.
  2. status   shows who has not moved to the new authority yet.
  3. finish   ends the trust in the former authority. It refuses as long as that would cut somebody off, and says whom.

finish also ends the join tokens and the copies of kubeconfigs that were made before rotate. rotate writes a new
kubeconfig on each server: hand it out again. The tokens of "mainstay user" stay valid, but their kubeconfigs need the
new <data-dir>/ca.crt.

Run it on a server, as root or as the user the server runs as.`,
		Example: `  mainstay ca rotate
  mainstay ca status
  mainstay ca finish
  mainstay ca finish --leave-behind n7      a machine that will never come back`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(caStatusCommand(), caRotateCommand(), caFinishCommand())
	return cmd
}

func caStatusCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the current CA and the progress of a rotation",
		Example: `  mainstay ca status
  mainstay ca status -o json`,
		Args: cli.NoArgs,
	}
	onServer(cmd.Flags(), &client)
	output := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		status, err := client.Authority(cmd.Context())
		if err != nil {
			return err
		}
		table := func(w io.Writer) error { return printAuthority(w, status, time.Now()) }
		return output.Write(cmd.OutOrStdout(), status, table)
	}
	return cmd
}

func caRotateCommand() *cobra.Command {
	var client admin.Client
	cmd := &cobra.Command{
		Use:     "rotate",
		Short:   "Create a new CA that signs from now on; the old one stays trusted",
		Example: `  mainstay ca rotate`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := client.RotateAuthority(cmd.Context())
			if err != nil {
				return err
			}
			return printAuthority(cmd.OutOrStdout(), status, time.Now())
		},
	}
	onServer(cmd.Flags(), &client)
	return cmd
}

func caFinishCommand() *cobra.Command {
	var client admin.Client
	var leave []string
	cmd := &cobra.Command{
		Use:   "finish",
		Short: "Stop trusting the old CA; refused while a node or server still needs it",
		Example: `  mainstay ca finish
  mainstay ca finish --leave-behind n7,n8`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := client.FinishRotation(cmd.Context(), leave)
			if err != nil {
				return err
			}
			return printAuthority(cmd.OutOrStdout(), status, time.Now())
		},
	}
	onServer(cmd.Flags(), &client)
	cmd.Flags().StringSliceVar(&leave, "leave-behind", nil,
		"`NAME` of nodes and servers that may be cut off: a node needs a new token, a server is removed "+
			"and joins again")
	return cmd
}

// printAuthority prints the CA's status, and what to do next.
func printAuthority(w io.Writer, s trust.Status, now time.Time) error {
	fmt.Fprintf(w, "Authority  %s, until %s\n", s.Authority, s.Expires.UTC().Format(time.DateOnly))
	if s.Since == nil {
		_, err := fmt.Fprintln(w, "Rotation   none under way; `mainstay ca rotate` begins one")
		return err
	}
	since := max(0, now.Sub(*s.Since)).Round(time.Second)
	fmt.Fprintf(w, "Former     %s, still trusted; rotating for %s\n", s.Former, since)
	fmt.Fprintf(w, "Moved      %d of %d servers and nodes\n", s.Servers+s.Nodes-len(s.Waiting), s.Servers+s.Nodes)
	if len(s.Waiting) > 0 {
		fmt.Fprintln(w)
		table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
		fmt.Fprintln(table, "WAITING FOR\tROLE\tWHY")
		for _, m := range s.Waiting {
			fmt.Fprintf(table, "%s\t%s\t%s\n", m.Name, m.Role, m.Why)
		}
		if err := table.Flush(); err != nil {
			return err
		}
		_, err := fmt.Fprintln(w, "\nWhen all have moved, run: mainstay ca finish")
		return err
	}
	if s.Tokens > 0 {
		fmt.Fprintf(w, "Tokens     %d made before; finish ends them: see mainstay token list\n", s.Tokens)
	}
	_, err := fmt.Fprintln(w, "\nNobody needs the former authority: "+
		"`mainstay ca finish` ends the trust in it, in older tokens and in older copies of kubeconfigs")
	return err
}
