//go:build linux

package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/server/admin"
)

// webhookCommand returns the command that adds the cluster's webhook on the Git host.
func webhookCommand() *cobra.Command {
	var client admin.Client
	add := &cobra.Command{
		Use:   "add",
		Short: "Add the webhook to each repository on the Git host",
		Long: `Add a webhook with the servers' --forge-webhook-url and --forge-webhook-secret to the cluster's
repository, and to each that it follows. It replaces one with the same URL. The --forge-token must
be allowed to manage webhooks, on GitHub, GitLab, Gitea or Forgejo.

Run this command on a server, as root or as the user that the server runs as. It exits with 1 if a
repository did not get the webhook.`,
		Example: "  mainstay webhook add",
		Args:    command.NoArgs,
	}
	format := output.AddFlag(add)
	add.RunE = func(cmd *cobra.Command, _ []string) error {
		results, err := client.AddWebhooks(cmd.Context())
		if err != nil {
			return err
		}
		err = format.Write(cmd.OutOrStdout(), results, func(w io.Writer) error { return printWebhooks(w, results) })
		if slices.ContainsFunc(results, func(r admin.WebhookResult) bool { return r.Error != "" }) {
			return cmp.Or(err, command.Negativef("not every repository has got the webhook"))
		}
		return err
	}
	cmd := &cobra.Command{
		Use:     "webhook",
		Short:   managementSummaries["webhook"],
		Long:    "Manage the webhook with which the Git host triggers a poll: see docs/guides/pull-requests.md.",
		Example: add.Example,
	}
	addAdminFlags(cmd.PersistentFlags(), &client)
	return command.Parent(cmd, add)
}

func printWebhooks(w io.Writer, results []admin.WebhookResult) error {
	for _, r := range results {
		line := "✓ " + r.Repository + " calls " + r.URL
		if r.Error != "" {
			line = "✗ " + r.Repository + ": " + r.Error
		}
		if _, err := fmt.Fprintln(w, output.OneLine(line)); err != nil {
			return err
		}
	}
	return nil
}
