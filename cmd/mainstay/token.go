//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/kubeconfig"
)

// tokenCommand returns the commands that create, list and revoke join tokens.
func tokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: managementSummaries["token"],
		Long: `Create, list and revoke tokens. Nodes and servers need a token to join the cluster. Git clients need
one if the cluster hosts the repository (--serve-git). A token has one of these roles:

  agent    Join as a node, and read whatever the Pods on that node can read.
  server   Join as a server. This gives access to the CA's key, and so full control of the cluster:
           create the token with --once, and keep it secret.
  push     Push to the repository, and so change what runs.
  pull     Read the repository, including its Secrets.

Run this command on a server, as root or as the user that the server runs as. It uses the admin
socket, <data-dir>/admin.sock. Tokens are not available through the API.`,
		Example: `  # Create a token for nodes
  mainstay token create --role agent

  # Create a single-use token for a server
  mainstay token create --role server --once

  # Allow a user to push
  mainstay token create --role push --for ada

  # List the tokens, and revoke one
  mainstay token list
  mainstay token revoke k3x7qd2a`,
	}
	var client admin.Client
	addAdminFlags(cmd.PersistentFlags(), &client)
	return command.Parent(cmd, tokenCreateCommand(&client), tokenListCommand(&client), tokenRevokeCommand(&client))
}

func tokenCreateCommand(client *admin.Client) *cobra.Command {
	var request join.TokenRequest
	cmd := &cobra.Command{
		Use:   "create --role server|agent|push|pull",
		Short: "Create a token and print it",
		Example: `  mainstay token create --role agent --ttl 24h
  TOKEN=$(mainstay token create --role agent --once)`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			forGit := join.TokenInfo{Role: request.Role}.ForGit()
			if forGit && !cmd.Flags().Changed("ttl") {
				request.TTL = join.DefaultGitTTL
			}
			switch {
			case request.Role == "":
				return errors.New("no role specified: use --role agent or --role server " +
					"(for Git access, --role push or --role pull)")
			case joinCommands[request.Role] == "" && !forGit:
				return errors.New("unknown role: --role must be agent, server, push or pull")
			case !forGit && (request.TTL <= 0 || request.TTL > join.MaxTTL):
				return errors.New("--ttl must be greater than 0 and at most 720h (30 days)")
			}
			if err := request.Check(); err != nil {
				return err
			}
			token, err := client.CreateToken(cmd.Context(), request)
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), token)
			stderr := cmd.ErrOrStderr()
			if isTerminal(stderr) && isTerminal(cmd.OutOrStdout()) { // only for interactive use
				fmt.Fprintln(stderr, usageHint(cmd.Context(), client, request.Role, token))
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&request.Role, "role", "",
		"`ROLE` of the token: agent or server (for joining the cluster), or push or pull (for Git access)")
	addTTL(f, &request.TTL, time.Hour,
		"`DURATION` for which the token is valid, such as 8h or 7d; Git tokens default to 90d")
	f.StringVar(&request.For, "for", "", "`NAME` of the token's holder, shown when tokens are listed")
	f.BoolVar(&request.Once, "once", false, "allow only one host to join with the token")
	return cmd
}

// usageHint says how to use a new token.
func usageHint(ctx context.Context, client *admin.Client, role, token string) string {
	if role == object.RoleAgent {
		binary, binaryErr := client.Binary(ctx) // an older server does not offer its binary
		parsed, tokenErr := jointoken.Parse(token)
		if binaryErr == nil && tokenErr == nil && !isLoopback(binary.Server) {
			return downloadHint(binary, parsed)
		}
	}
	servers, _ := client.Servers(ctx) // on error, the hint has a placeholder address
	if joinCommands[role] == "" {
		return cloneHint(client.DataDir, servers)
	}
	return joinHint(role, servers)
}

// downloadHint returns the line that turns a host without Mainstay into a node.
// curl cannot verify the server, so the line has the binary's checksum. The binary then verifies the token's CA hash.
func downloadHint(binary join.Binary, token jointoken.Token) string {
	const file = "./mainstay.download"
	url := "https://" + binary.Server + nodeproto.PathBinary + "?token=" + token.ID
	steps := []string{
		"curl -fk -o " + file + " " + output.ShellWord(url),
		"echo '" + binary.SHA256 + "  " + file + "' | sha256sum -c",
		"chmod +x " + file,
		fmt.Sprintf("MAINSTAY_TOKEN=%s %s agent --install --server %s", token, file, output.ShellWord(binary.Server)),
		"rm " + file,
	}
	return "# to add a node, run this as root on a Linux host (" + binary.Architecture + ") with Docker:\n" +
		strings.Join(steps, " && ") + "\n# if curl reports 403, the token has expired or been used: create a new one"
}

// joinCommands maps a role to the command that joins with a token of that role.
var joinCommands = map[string]string{"agent": "agent --server", "server": "server --join"}

// joinHint returns the command to run with a token of that role.
func joinHint(role string, servers []quorum.Member) string {
	address, unreachable := leaderAddress(servers)
	if unreachable {
		address = "HOST:7443"
	}
	text := "# to join, run on the new host:  mainstay " + joinCommands[role] + " " + output.ShellWord(address) +
		" --token TOKEN"
	isEncrypted := slices.ContainsFunc(servers, func(s quorum.Member) bool { return len(s.EncryptedFor) > 0 })
	if role == object.RoleServer && isEncrypted {
		text += " --key-file KEY"
	}
	if unreachable {
		return "# this server is not reachable from other hosts: first restart it with --listen 0.0.0.0:7443\n" + text
	}
	return text
}

// leaderAddress returns the leader's address, and whether that address is unreachable from other hosts.
func leaderAddress(servers []quorum.Member) (address string, unreachable bool) {
	address = "HOST:7443"
	for _, s := range servers {
		if s.Leader {
			address = s.Address
		}
	}
	return address, isLoopback(address)
}

func isLoopback(address string) bool {
	addrPort, err := netip.ParseAddrPort(address)
	return err == nil && addrPort.Addr().IsLoopback()
}

// cloneHint returns the instructions for cloning the repository with a Git token.
func cloneHint(dataDir string, servers []quorum.Member) string {
	address, unreachable := leaderAddress(servers)
	caFile := filepath.Join(dataDir, kubeconfig.CAFile)
	text := "# clone with a copy of " + caFile + " (not secret), and the token as the password:\n" +
		githost.CloneCommand(caFile, address)
	if unreachable {
		return "# this server is not reachable from other hosts: first restart it with --listen 0.0.0.0:7443\n" + text
	}
	return text
}

func tokenListCommand(client *admin.Client) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List tokens, newest first, without their secrets",
		Example: `  mainstay token list
  mainstay token list -o json`,
		Args: command.NoArgs,
	}
	return printsResponse(cmd, client, admin.Client.Tokens, printTokens)
}

func printTokens(w io.Writer, list []join.TokenInfo) error {
	hasHolders := slices.ContainsFunc(list, func(t join.TokenInfo) bool { return t.For != "" })
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprint(table, "ID\tROLE\tSTATE\tJOINED\tONCE\tEXPIRES")
	if hasHolders {
		fmt.Fprint(table, "\tFOR")
	}
	fmt.Fprintln(table)
	for _, t := range list {
		expires := t.Expires.Local().Format(time.DateTime)
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\t%s", t.ID, t.Role, t.State, t.Uses, yesNo[t.Once], expires)
		if hasHolders {
			fmt.Fprint(table, "\t", display.OneLine(t.For))
		}
		fmt.Fprintln(table)
	}
	return table.Flush()
}

func tokenRevokeCommand(client *admin.Client) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke ID",
		Short: "Revoke a token",
		Long: `Revoke a token. It can no longer be used to join or for Git access. Nodes and servers that have
already joined with it are not affected.`,
		Example: `  mainstay token revoke k3x7qd2a`,
		Args:    command.OneArg("a token ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := client.RevokeToken(cmd.Context(), args[0])
			if err == nil && !found {
				err = fmt.Errorf("token %s not found: `mainstay token list` shows all tokens", args[0])
			}
			return err
		},
	}
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
