//go:build linux

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/node/daemon"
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

			help := helpOf(t, strings.Fields(tc.command)...)
			if strings.Contains(help, "--verbose") {
				help = helpOf(t, tc.command, "--verbose")
			}
			if !strings.Contains(help, "--"+tc.name) || strings.Contains(help, tc.alias) {
				t.Errorf("help must list --%s and not --%s:\n%s", tc.name, tc.alias, help)
			}
		})
	}
}

func TestFormerSpellingsWorkButAreNotInTheHelp(t *testing.T) {
	for _, line := range []string{
		"up --drill", "up --cleanup --delete-volumes", "agent --cleanup --delete-volumes",
		"get pods --at HEAD", "history web --at HEAD", "blame web --at HEAD", "drain n1", "uncordon n1", "abandon n1",
	} {
		args := strings.Fields(line)
		parseFlag(t, "config", args...)
		help, former := helpOf(t), "  "+args[0]
		if i := slices.IndexFunc(args, func(arg string) bool { return arg[0] == '-' }); i >= 0 {
			help, former = helpOf(t, args[0]), args[i]+" "
		}
		if strings.Contains(help, former) {
			t.Errorf("the help has %q:\n%s", former, help)
		}
	}
}

// A pipeline may have set MAINSTAY_COMMIT for `wait`.
func TestVariableOfWaitChoosesNoCommitForOtherCommands(t *testing.T) {
	t.Setenv("MAINSTAY_COMMIT", "1234")
	t.Setenv("MAINSTAY_AT", "5678")
	for line, want := range map[string]string{
		"wait": "1234", "plan": "", "get pods": "5678", "get pods --commit 9abc": "9abc", "blame web --at def0": "def0",
	} {
		if got, _ := parseFlag(t, "commit", strings.Fields(line)...); got != want {
			t.Errorf("%s: the commit is %q, want %q", line, got, want)
		}
	}
}

func TestCommandsThatReadAClusterHaveTheSameFlagsToFindIt(t *testing.T) {
	for _, cmd := range visibleTree(root()) {
		has := func(name string) bool { return cmd.Flag(name) != nil }
		acts := slices.Contains([]string{"now", "test", "add"}, cmd.Name())
		asksAServer := has("data-dir") && has("output") && !acts
		if has("kubeconfig") && !has("data-dir") || asksAServer && !has("kubeconfig") {
			t.Errorf("%s lacks --kubeconfig or --data-dir", cmd.CommandPath())
		}
	}
}

func TestCleanupChoosesTheOnlyDataDirectoryWithACluster(t *testing.T) {
	own, service := t.TempDir(), t.TempDir()
	cmd := &cobra.Command{}
	cmd.Flags().String("data-dir", own, "")
	for _, step := range []struct{ gets, want string }{{t.TempDir(), own}, {service, service}, {own, ""}} {
		if err := daemon.SaveCluster(step.gets, "id"); err != nil {
			t.Fatal(err)
		}
		if got, err := directoryToClean(cmd, service); got != step.want || (err != nil) != (got == "") {
			t.Errorf("got %q, %v, want %q", got, err, step.want)
		}
	}
}
