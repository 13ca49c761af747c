package main

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/kubeconfig"
	"github.com/mainstay-cluster/mainstay/server/members"
)

// tokenCommand returns the commands that make, list and revoke join tokens.
func tokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "token",
		GroupID: cli.GroupRun,
		Short:   "Make, list and revoke tokens for machines that join, and for people who use git",
		Long: `Makes, lists and revokes tokens. Machines need one to join the cluster, and git needs one if the cluster
keeps the repository itself (--serve-git). Run this on a server, as root or as the user the server runs as: it uses the
server's admin socket, <data-dir>/admin.sock. The API does not show tokens.

Whoever holds a valid agent token can make a machine a node, and read what the Pods of that node may read. A server
token hands over the cluster's authority: whoever holds it controls the cluster. Make it with --once, and keep it
secret. With a push token, git can change what runs; with a pull token, it reads the repository, Secrets included.`,
		Example: `  mainstay token create --role agent
  mainstay token create --role server --once
  mainstay token create --role push --for ada
  mainstay token list
  mainstay token revoke k3x7qd2a`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var client admin.Client
	onServer(cmd.PersistentFlags(), &client)
	cmd.AddCommand(tokenCreateCommand(&client), tokenListCommand(&client), tokenRevokeCommand(&client))
	return cmd
}

func tokenCreateCommand(client *admin.Client) *cobra.Command {
	var wanted join.Wanted
	cmd := &cobra.Command{
		Use:   "create --role server|agent|push|pull",
		Short: "Print a new token, and nothing else",
		Example: `  mainstay token create --role agent --ttl 24h
  TOKEN=$(mainstay token create --role agent --once)`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			forGit := join.Listed{Role: wanted.Role}.ForGit()
			if forGit && !cmd.Flags().Changed("ttl") {
				wanted.TTL = join.GitTTL
			}
			switch {
			case wanted.Role == "":
				return errors.New("say what the token is for: --role agent or --role server; for git, push or pull")
			case joinsBy[wanted.Role] == "" && !forGit:
				return fmt.Errorf("%q is no role: --role takes agent or server, and for git push or pull", wanted.Role)
			case !forGit && (wanted.TTL <= 0 || wanted.TTL > join.LongestTTL):
				return errors.New("--ttl must be more than 0, and may be 720h (30 days) at most")
			}
			if err := wanted.Check(); err != nil {
				return err
			}
			token, err := client.CreateToken(cmd.Context(), wanted)
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), token)
			hint := cmd.ErrOrStderr()
			if isTerminal(hint) && isTerminal(cmd.OutOrStdout()) { // for people, not for scripts
				servers, _ := client.Servers(cmd.Context()) // without them, the hint names no address
				how := howToJoin(wanted.Role, servers)
				if forGit {
					how = howToClone(client.DataDir, servers)
				}
				fmt.Fprintln(hint, how)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&wanted.Role, "role", "",
		"agent to join as a node, server to join as a server, push or pull for git")
	addTTL(f, &wanted.TTL, time.Hour, "how long the token is valid, such as 8h or 7d; for git, 90 days by default")
	f.StringVar(&wanted.For, "for", "", "`WHO` gets the token, so that you can find it later")
	f.BoolVar(&wanted.Once, "once", false, "let only one machine join with it")
	return cmd
}

// joinsBy maps a role to the command that joins with a token of that role.
var joinsBy = map[string]string{"agent": "agent --server", "server": "server --join"}

// howToJoin returns the command to run with a token of that role.
func howToJoin(role string, servers []members.Member) string {
	address, unreachable := leaderOf(servers)
	if unreachable {
		address = "HOST:7443"
	}
	text := "# on the machine that is to join:  mainstay " + joinsBy[role] + " " + address + " --token TOKEN"
	if unreachable {
		return "# first let others reach this server: start it again with --listen 0.0.0.0:7443\n" + text
	}
	return text
}

// leaderOf returns the leader's address, and whether that address is unreachable from other machines.
func leaderOf(servers []members.Member) (address string, unreachable bool) {
	address = "HOST:7443"
	for _, s := range servers {
		if s.Leader {
			address = s.Address
		}
	}
	at, err := netip.ParseAddrPort(address)
	return address, err == nil && at.Addr().IsLoopback()
}

// howToClone returns the instructions for cloning the repository with a Git token.
func howToClone(dataDir string, servers []members.Member) string {
	address, unreachable := leaderOf(servers)
	authority := filepath.Join(dataDir, kubeconfig.AuthorityFile)
	text := "# with a copy of " + authority + ", which is no secret; the password is the token:\n" +
		githost.CloneCommand(authority, address)
	if unreachable {
		return "# others reach this server once it is started again with --listen 0.0.0.0:7443\n" + text
	}
	return text
}

func tokenListCommand(client *admin.Client) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List tokens, newest first, without their secrets",
		Example: `  mainstay token list
  mainstay token list -o json`,
		Args: cli.NoArgs,
	}
	output := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := client.Tokens(cmd.Context())
		if err != nil {
			return err
		}
		return output.Write(cmd.OutOrStdout(), list, func(w io.Writer) error { return printTokens(w, list) })
	}
	return cmd
}

func printTokens(w io.Writer, list []join.Listed) error {
	named := slices.ContainsFunc(list, func(t join.Listed) bool { return t.For != "" })
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprint(table, "ID\tROLE\tSTATE\tJOINED\tONCE\tEXPIRES")
	if named {
		fmt.Fprint(table, "\tFOR")
	}
	fmt.Fprintln(table)
	for _, t := range list {
		expires := t.Expires.Local().Format(time.DateTime)
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\t%s", t.ID, t.Role, t.State, t.Uses, yesNo[t.Once], expires)
		if named {
			fmt.Fprint(table, "\t", object.OneLine(t.For))
		}
		fmt.Fprintln(table)
	}
	return table.Flush()
}

func tokenRevokeCommand(client *admin.Client) *cobra.Command {
	return &cobra.Command{
		Use:     "revoke ID",
		Short:   "Revoke a token: git can no longer use it, but machines that joined with it stay",
		Example: `  mainstay token revoke k3x7qd2a`,
		Args:    cli.OneArg("the ID of a token"),
		RunE: func(cmd *cobra.Command, args []string) error {
			known, err := client.RevokeToken(cmd.Context(), args[0])
			if err == nil && !known {
				err = fmt.Errorf("there is no token %s: `mainstay token list` shows all tokens", args[0])
			}
			return err
		},
	}
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
