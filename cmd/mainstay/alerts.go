//go:build linux

package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/controllers/alerts"
	"github.com/mainstay-cluster/mainstay/server/admin"
)

// alertsCommand returns the commands that list alerts and test receivers.
func alertsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alerts",
		Short: managementSummaries["alerts"],
		Long: `List the receivers of alerts, whether deliveries reach them, and the problems that are pending,
firing or silenced. Receivers and silences are declared in mainstay.yaml: see docs/guides/alerts.md.

Run this command on a server, as root or as the user that the server runs as. It uses the admin
socket, <data-dir>/admin.sock.`,
		Example: `  mainstay alerts
  mainstay alerts -o json
  mainstay alerts test`,
		Args: command.NoArgs,
	}
	var client admin.Client
	addAdminFlags(cmd.PersistentFlags(), &client)
	cmd.AddCommand(alertsTestCommand(&client))
	return printsResponse(cmd, &client, admin.Client.Alerts, printAlerts)
}

func printAlerts(w io.Writer, status alerts.Status) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	switch {
	case len(status.Receivers) == 0:
		fmt.Fprintln(table, "No receiver is configured, so nobody gets alerts: see docs/guides/alerts.md")
	case status.Waiting:
		fmt.Fprintln(table, "No alerts are sent until all servers are upgraded.")
	default:
		fmt.Fprintln(table, "RECEIVER\tTYPE\tFIRING\tQUEUED\tERROR")
		for _, r := range status.Receivers {
			fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%s\n", r.Name, r.Type, r.Firing, r.Queued, cmp.Or(r.Error, "<none>"))
		}
	}
	if len(status.Problems) == 0 {
		fmt.Fprintln(table, "\nNothing is failing.")
		if slices.ContainsFunc(status.Receivers, func(r alerts.ReceiverStatus) bool { return r.Firing > 0 }) {
			fmt.Fprintln(table, "An alert keeps firing until the recovery has lasted, for a minute by default.")
		}
		return table.Flush()
	}
	fmt.Fprintln(table, "\nSUBJECT\tSEVERITY\tSTATUS\tRECEIVERS\tCAUSE")
	for _, p := range status.Problems {
		if p.Status == alerts.StatusSilenced {
			p.Status += " until " + p.SilencedUntil.Local().Format(time.DateTime)
		}
		receivers := cmp.Or(strings.Join(p.Receivers, ","), "<none>")
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", p.Subject, p.Severity, p.Status, receivers, p.Cause)
	}
	return table.Flush()
}

func alertsTestCommand(client *admin.Client) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "test [RECEIVER]",
		Short: "Send a test alert to every receiver, or to one",
		Long: `Make the leader send one test alert to every receiver and request the heartbeat URL, and print each
result. Routes and silences do not apply. The command exits with 1 if a delivery fails.`,
		Example: `  mainstay alerts test
  mainstay alerts test on-call`,
		Args: command.AtMostOneArg("a RECEIVER"),
	}
	format := output.AddFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		results, err := client.TestAlerts(cmd.Context(), strings.Join(args, ""))
		if err != nil {
			return err
		}
		err = format.Write(cmd.OutOrStdout(), results, func(w io.Writer) error { return printTestResults(w, results) })
		return cmp.Or(err, failedTests(results))
	}
	return cmd
}

func printTestResults(w io.Writer, results []alerts.TestResult) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "RECEIVER\tTYPE\tRESULT")
	for _, r := range results {
		result := "✓ sent"
		if r.Error != "" {
			result = "✗ " + r.Error
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", r.Receiver, r.Type, result)
	}
	return table.Flush()
}

func failedTests(results []alerts.TestResult) error {
	var failed []string
	for _, r := range results {
		if r.Error != "" {
			failed = append(failed, r.Receiver)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return command.Negativef("the test alert did not reach %s", strings.Join(failed, ", "))
}
