//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/users"
)

// userCommand returns the commands that create, list and revoke user credentials.
func userCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "user",
		Short: managementSummaries["user"],
		Long: `Create, list and revoke the credentials that users need for kubectl and mainstay.

Credentials only authenticate a user. Permissions are granted by RoleBindings and
ClusterRoleBindings in Git. Members of the group mainstay:viewers can read everything without a
binding.

Run this command on a server, as root or as the user that the server runs as. It uses the admin
socket, <data-dir>/admin.sock.`,
		Example: `  mainstay user create ada --group shop-team --namespace shop --file ada.kubeconfig
  mainstay user list
  mainstay user revoke ada`,
	}
	var client admin.Client
	addAdminFlags(cmd.PersistentFlags(), &client)
	return command.Parent(cmd, userCreateCommand(&client), userListCommand(&client), userRevokeCommand(&client))
}

// userOptions are the flags of `user create`.
type userOptions struct {
	users.TokenRequest
	namespace string
	file      string
	tokenOnly bool
}

func userCreateCommand(client *admin.Client) *cobra.Command {
	var o userOptions
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a token for a user and print a kubeconfig",
		Long: `Create a token for a user, and print a kubeconfig that contains the token and the addresses of all
servers. The cluster stores only a hash, so the token cannot be shown again. The user's existing
tokens stay valid.`,
		Example: `  # Write a kubeconfig for a member of a team
  mainstay user create ada --group shop-team --namespace shop --file ada.kubeconfig

  # Grant read access for eight hours
  mainstay user create grace --group mainstay:viewers --ttl 8h > grace.kubeconfig

  # Print only the token
  TOKEN=$(mainstay user create ci --group deployers --token-only)`,
		Args: command.OneArg("a user NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Name = args[0]
			return o.run(cmd, client)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&o.Groups, "group", nil, "`GROUP` that the user belongs to; can be repeated or comma-separated")
	addTTL(f, &o.TTL, users.DefaultTTL, "`DURATION` for which the token is valid, such as 8h or 30d; at most 366 days")
	f.StringVarP(&o.namespace, "namespace", "n", "", "default `NAMESPACE` of the kubeconfig; grants no permissions")
	f.StringVar(&o.file, "file", "", "write to a new `FILE`, readable only by you, instead of standard output")
	f.BoolVar(&o.tokenOnly, "token-only", false, "print the bearer token instead of a kubeconfig")
	return cmd
}

func (o *userOptions) run(cmd *cobra.Command, client *admin.Client) error {
	if o.namespace != "" && len(validation.IsDNS1123Label(o.namespace)) > 0 {
		return errors.New("--namespace is not a valid namespace name")
	}
	if err := o.Validate(); err != nil {
		return err
	}
	create := func(out io.Writer) error { return o.create(cmd, client, out) }
	if o.file == "" {
		return create(cmd.OutOrStdout())
	}
	return writePrivateFile(o.file, create)
}

// create creates a token, and writes a kubeconfig with that token to out. With --token-only, it writes only the token.
func (o *userOptions) create(cmd *cobra.Command, client *admin.Client, out io.Writer) error {
	user, err := client.CreateUser(cmd.Context(), o.TokenRequest, o.namespace)
	if err != nil {
		return err
	}
	content := user.Kubeconfig
	if o.tokenOnly {
		content = []byte(user.Token + "\n")
	}
	if _, err := out.Write(content); err != nil {
		return fmt.Errorf("write the credentials of %s: %w", o.Name, err)
	}
	stderr := cmd.ErrOrStderr()
	until := user.Expires.Local().Format(time.DateTime)
	if o.file != "" {
		fmt.Fprintf(stderr, "# wrote the credentials of %s to %s, valid until %s\n", o.Name, o.file, until)
	} else if isTerminal(stderr) {
		fmt.Fprintf(stderr, "# valid until %s\n", until)
	}
	if user.Earlier > 0 {
		fmt.Fprintf(stderr, "# the existing tokens of %s stay valid: `mainstay user list` shows them\n", o.Name)
	}
	if isTerminal(stderr) { // only for interactive use
		servers, _ := client.Servers(cmd.Context()) // on error, skip the warning
		if _, unreachable := leaderAddress(servers); unreachable {
			fmt.Fprintln(stderr,
				"# these credentials work only on this host, because the server advertises a loopback address")
		}
	}
	return nil
}

// writePrivateFile creates a file that only its owner can read, and calls write to fill it. If write fails, the file is
// removed. The file is created first, so that a bad path fails before a token is issued.
func writePrivateFile(path string, write func(io.Writer) error) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: remove it, or choose another --file", path)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(write(file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

func userListCommand(client *admin.Client) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List user tokens, without their secrets",
		Example: `  mainstay user list
  mainstay user list -o json`,
		Args: command.NoArgs,
	}
	return printsResponse(cmd, client, admin.Client.Users, printUsers)
}

func printUsers(w io.Writer, list []users.TokenInfo) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NAME\tGROUPS\tTOKEN\tSTATE\tEXPIRES")
	for _, t := range list {
		state := "good"
		if t.Expired {
			state = "expired"
		}
		groups := cmp.Or(strings.Join(t.Groups, ","), "<none>")
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", t.Name, groups, t.ID, state, t.Expires.Local().Format(time.DateTime))
	}
	return table.Flush()
}

func userRevokeCommand(client *admin.Client) *cobra.Command {
	return &cobra.Command{
		Use:     "revoke NAME",
		Short:   "Revoke all of a user's tokens, and close their watches and sessions",
		Example: `  mainstay user revoke ada`,
		Args:    command.OneArg("a user NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			count, err := client.RevokeUser(cmd.Context(), args[0])
			switch {
			case err != nil:
				return err
			case count == 0 && args[0] == users.Viewer:
				return errors.New("the kubeconfig in a server's data directory uses a certificate, not a token: " +
					"rotate the CA with `mainstay ca rotate` to invalidate its copies")
			case count == 0:
				return fmt.Errorf("user %q not found: `mainstay user list` shows all users, "+
					"except those who sign in with OIDC", args[0])
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "# revoked all tokens of %s (%d)\n", args[0], count)
			return nil
		},
	}
}
