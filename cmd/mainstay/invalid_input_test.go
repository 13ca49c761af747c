//go:build linux

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

// invalidCommand is a command line that must fail, and a part of its error.
type invalidCommand struct {
	name string
	args []string
	want string
}

var invalidCommands = []invalidCommand{
	{"agent with an argument", []string{"agent", "127.0.0.1:1"}, "accepts no arguments"},
	{"server without a repository", []string{"server"}, "--repo"},
	{"server with a directory that is not a repository", []string{"server", "--repo", ".", "--listen", "127.0.0.1:0"},
		"Git repository"},
	{"server with a missing repository",
		[]string{"server", "--repo", "/nowhere/at/all", "--listen", "127.0.0.1:0"}, "there is no repository at"},
	{"server with two repositories", []string{"server", "--serve-git", "--repo", "/srv/x"}, "omit --repo"},
	{"single-use push token", []string{"token", "create", "--role", "push", "--once"}, "omit --once"},
	{"server with a flag of up", []string{"server", "--repo", "x", "--node-name", "n1"}, "--node-name"},
	{"token without a role", []string{"token", "create"}, "--role agent"},
	{"token with an unknown role", []string{"token", "create", "--role", "boss"},
		"unknown role: --role must be agent, server"},
	{"token TTL too long", []string{"token", "create", "--role", "agent", "--ttl", "721h"}, "at most 720h (30 days)"},
	{"token TTL too long " +
		"in days", []string{"token", "create", "--role", "agent", "--ttl", "31d"}, "at most 720h (30 days)"},
	{"token TTL in weeks", []string{"token", "create", "--role", "agent", "--ttl", "2w"}, "such as 30d"},
	{"token without a server", []string{"token", "create", "--role", "agent"}, "no server is running here"},
	{"tokens without a server", []string{"token", "list"}, "no server is running here"},
	{"revoking without a server", []string{"token", "revoke", "abc"}, "no server is running here"},
	{"revoking nothing", []string{"token", "revoke"},
		"`mainstay token revoke` requires exactly one argument, a token ID; got 0"},
	{"user with a reserved group", []string{"user", "create", "ada", "--group", "mainstay:nodes"}, "is reserved"},
	{"user TTL too long", []string{"user", "create", "ada", "--ttl", "9000h"}, "366 days"},
	{"user in a file that exists", []string{"user", "create", "ada", "--file", "."}, "choose another --file"},
	{"user without a server", []string{"user", "create", "ada"}, "no server is running here"},
	{"OIDC without an issuer", []string{"server", "--repo", ".", "--listen", "127.0.0.1:0", "--oidc-client-id", "x"},
		"without --oidc-issuer-url"},
	{"snapshot to a missing directory", []string{"snapshot", "save", "none/x"}, "directory none not found"},
	{"snapshot to two files", []string{"snapshot", "save", "a", "b"},
		"requires exactly one argument, a snapshot FILE; got 2"},
	{"profile of an unknown type", []string{"server", "profile", "x", "--type", "disk"}, "one of cpu, heap, allocs"},
	{"profile of no duration", []string{"server", "profile", "x", "--duration", "0s"}, "must be positive"},
	{"heap profile with a duration", []string{"server", "profile", "x", "--type", "heap", "--duration", "1s"},
		"applies only to --type cpu"},
	{"profile without a server", []string{"server", "profile", "x"}, "no server is running here"},
	{"transfer to two servers", []string{"server", "transfer", "a", "b"},
		"accepts at most one argument, a server NAME; got 2"},
	{"typo in a subcommand", []string{"token", "lsit"}, `unknown command "token lsit"; did you mean list?`},
	{"typo below a runnable command", []string{"server", "ilst"}, `unknown command "server ilst"; did you mean list?`},
	{"no such command", []string{"ca", "nonsense"}, "unknown command \"ca nonsense\"; see `mainstay ca --help`"},
	{"unknown output format", []string{"token", "list", "-o", "wide"}, "the supported formats are json, yaml"},
}

func TestManagementCommandsRejectInvalidInput(t *testing.T) { expectRejected(t, invalidCommands) }

// expectRejected checks that each command fails before it creates anything, with exit code 2 and a helpful error.
func expectRejected(t *testing.T, commands []invalidCommand) {
	for _, tc := range commands {
		t.Run(tc.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			t.Setenv("MAINSTAY_DATA_DIR", dir)
			for _, name := range []string{"MAINSTAY_REPO", "MAINSTAY_SERVER", "MAINSTAY_TOKEN"} {
				t.Setenv(name, "")
			}
			var out bytes.Buffer
			cmd := root()
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			if code := command.Execute(t.Context(), cmd, tc.args); code != 2 ||
				!strings.Contains(out.String(), tc.want) {
				t.Errorf("code %d, want 2 and %q:\n%s", code, tc.want, &out)
			}
			if strings.Contains(out.String(), "very-secret") {
				t.Errorf("P11: a token is quoted:\n%s", &out)
			}
			entries, _ := os.ReadDir(dir)
			for _, e := range entries {
				if e.Name() != "lock" {
					t.Errorf("it created %s", e.Name())
				}
			}
		})
	}
}
