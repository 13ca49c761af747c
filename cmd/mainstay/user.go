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

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/users"
)

// userCommand returns the commands that create, list and revoke people's credentials.
func userCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "user",
		GroupID: cli.GroupRun,
		Short:   "Create, list and revoke people's credentials for the API",
		Long: `Creates, lists and revokes the credentials with which people use kubectl and mainstay. Run this on a
server, as root or as the user the server runs as: it uses the server's admin socket, <data-dir>/admin.sock.

Credentials only say who somebody is. RoleBindings and ClusterRoleBindings in Git say what they may see. Members of the
group mainstay:viewers may read everything without a binding.`,
		Example: `  mainstay user create ada --group shop-team --namespace shop --file ada.kubeconfig
  mainstay user list
  mainstay user revoke ada`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var client admin.Client
	onServer(cmd.PersistentFlags(), &client)
	cmd.AddCommand(userCreateCommand(&client), userListCommand(&client), userRevokeCommand(&client))
	return cmd
}

// userOptions are the flags of `user create`.
type userOptions struct {
	users.Wanted
	namespace string
	file      string
	tokenOnly bool
}

func userCreateCommand(client *admin.Client) *cobra.Command {
	var o userOptions
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Print a kubeconfig with a new token for a person",
		Long: `Creates a token for a person, and prints a kubeconfig with that token and the addresses of all servers.
The cluster keeps only a hash, so the token cannot be shown again. The person's earlier tokens stay valid.`,
		Example: `  mainstay user create ada --group shop-team --namespace shop --file ada.kubeconfig
  mainstay user create grace --group mainstay:viewers --ttl 8h > grace.kubeconfig
  TOKEN=$(mainstay user create ci --group deployers --token-only)`,
		Args: cli.OneArg("the name of a person"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Name = args[0]
			return o.run(cmd, client)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&o.Groups, "group", nil, "a `GROUP` that the person is in; repeat it, or separate them by commas")
	addTTL(f, &o.TTL, users.DefaultTTL, "how long the token is valid, such as 8h or 30d; at most 366 days")
	f.StringVarP(&o.namespace, "namespace", "n", "", "the kubeconfig's default namespace; it grants no rights")
	f.StringVar(&o.file, "file", "", "write to this new `FILE`, which only you can read, instead of printing")
	f.BoolVar(&o.tokenOnly, "token-only", false, "print the bearer token instead of a kubeconfig")
	return cmd
}

func (o *userOptions) run(cmd *cobra.Command, client *admin.Client) error {
	if o.namespace != "" && len(validation.IsDNS1123Label(o.namespace)) > 0 {
		return fmt.Errorf("--namespace %q is not a valid name for a namespace", o.namespace)
	}
	if err := o.Check(); err != nil {
		return err
	}
	create := func(out io.Writer) error { return o.create(cmd, client, out) }
	if o.file == "" {
		return create(cmd.OutOrStdout())
	}
	return writePrivate(o.file, create)
}

// create creates the token and writes it, or its kubeconfig, to out.
func (o *userOptions) create(cmd *cobra.Command, client *admin.Client, out io.Writer) error {
	user, err := client.CreateUser(cmd.Context(), o.Wanted, o.namespace)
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
	hint := cmd.ErrOrStderr()
	until := user.Expires.Local().Format(time.DateTime)
	if o.file != "" {
		fmt.Fprintf(hint, "# wrote the credentials of %s to %s, valid until %s\n", o.Name, o.file, until)
	} else if isTerminal(hint) {
		fmt.Fprintf(hint, "# valid until %s\n", until)
	}
	if user.Earlier > 0 {
		fmt.Fprintf(hint, "# the earlier tokens of %s stay valid: `mainstay user list` shows them\n", o.Name)
	}
	if isTerminal(hint) { // for people, not for scripts
		servers, _ := client.Servers(cmd.Context()) // without them, there is no warning
		if _, unreachable := leaderOf(servers); unreachable {
			fmt.Fprintln(hint, "# it works only on this machine, because the server advertises a loopback address")
		}
	}
	return nil
}

// writePrivate creates a file that only its owner can read, and lets fill write to it. If that fails, it removes the
// file. The file is created first, so that a wrong path does not leave a token that nobody has.
func writePrivate(path string, fill func(io.Writer) error) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists: remove it, or choose another --file", path)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(fill(file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

func userListCommand(client *admin.Client) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List people's tokens, without their secrets",
		Example: `  mainstay user list
  mainstay user list -o json`,
		Args: cli.NoArgs,
	}
	output := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := client.Users(cmd.Context())
		if err != nil {
			return err
		}
		return output.Write(cmd.OutOrStdout(), list, func(w io.Writer) error { return printUsers(w, list) })
	}
	return cmd
}

func printUsers(w io.Writer, list []users.Listed) error {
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
		Short:   "Revoke all tokens of a person, and end their open watches and sessions",
		Example: `  mainstay user revoke ada`,
		Args:    cli.OneArg("the name of a person"),
		RunE: func(cmd *cobra.Command, args []string) error {
			count, err := client.RevokeUser(cmd.Context(), args[0])
			switch {
			case err != nil:
				return err
			case count == 0 && args[0] == users.Viewer:
				return errors.New("the kubeconfig in a server's data directory holds a certificate, not a token: " +
					"only `mainstay ca rotate` ends its copies")
			case count == 0:
				return fmt.Errorf("there is no user %q: `mainstay user list` shows all users, "+
					"except those who sign in with OIDC", args[0])
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "# revoked all tokens of %s (%d)\n", args[0], count)
			return nil
		},
	}
}
