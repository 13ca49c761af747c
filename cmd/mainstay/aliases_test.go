//go:build linux

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

// parseFlag runs a command line, but not the command itself. It returns the value of a flag, and everything printed.
func parseFlag(t *testing.T, flag string, args ...string) (value, printed string) {
	t.Helper()
	var out strings.Builder
	tree := root()
	tree.SetOut(&out)
	tree.SetErr(&out)
	cmd, _, err := tree.Find(args)
	if err != nil {
		t.Fatal(err)
	}
	cmd.RunE = func(*cobra.Command, []string) error { return nil }
	if code := command.Execute(t.Context(), tree, args); code != 0 {
		t.Fatalf("%v: code %d: %s", args, code, &out)
	}
	return strings.Trim(cmd.Flags().Lookup(flag).Value.String(), "[]"), out.String()
}

func TestFlagAliasesKeepOldNamesWorking(t *testing.T) {
	for _, tc := range []struct{ command, name, alias, value, other string }{
		{"server recover", "force-new-cluster", "give-up-the-others", "true", "false"},
		{"ca finish", "exclude", "leave-behind", "n7,n8", "n9"},
		{"up", "forge-webhook-secret", "forge-hook-secret", "a", "b"},
		{"server", "forge-webhook-secret", "forge-hook-secret", "a", "b"},
	} {
		t.Run(tc.command, func(t *testing.T) {
			expect := func(want string, flags ...string) {
				t.Helper()
				got, printed := parseFlag(t, tc.name, append(strings.Fields(tc.command), flags...)...)
				if got != want || printed != "" {
					t.Errorf("%v: --%s = %q, want %q; printed %q", flags, tc.name, got, want, printed)
				}
			}
			file := filepath.Join(t.TempDir(), "config.yaml")
			if err := os.WriteFile(file, []byte(tc.alias+": "+tc.value), 0o600); err != nil {
				t.Fatal(err)
			}
			expect(tc.value, "--"+tc.name+"="+tc.value)
			expect(tc.value, "--"+tc.alias+"="+tc.value)
			expect(tc.value, "--config", file)
			t.Setenv("MAINSTAY_"+strings.ToUpper(strings.ReplaceAll(tc.alias, "-", "_")), tc.value)
			expect(tc.value)
			expect(tc.other, "--"+tc.name+"="+tc.other) // the command line overrides the environment

			_, help := parseFlag(t, tc.name, strings.Fields(tc.command+" --help")...)
			if !strings.Contains(help, "--"+tc.name) || strings.Contains(help, tc.alias) {
				t.Errorf("help must list --%s and not --%s:\n%s", tc.name, tc.alias, help)
			}
		})
	}
}
