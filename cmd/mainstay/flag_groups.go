package main

import (
	"bytes"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagGroups are the sections in the help of `up`, `server` and `agent`. Flags are listed in the order of the patterns.
var flagGroups = []struct{ title, patterns string }{
	{"Repository", "repo serve-git branch path poll git-* signers"},
	{"Cluster", "server join token install non-voter name listen advertise data-dir key-file node-provider dns01-*"},
	{"Node", "node-* docker-host registry-config no-packet-capture"},
	{"Notification", "forge-* allow-previews webhooks ui-url"},
	{"Policy", "pod-security* policies *-hosts"},
	{"Sign-in", "oidc-issuer-url oidc-*"},
	{"Resource", "*-reserved eviction-* image-gc-* minimum-image-* pod-max-* deleted-pod-*"},
	{"Other", "*"},
}

// commonFlags are those that most people need. The help lists the others only with --verbose.
const commonFlags = "repo serve-git branch path git-token-file git-ssh-key key-file forge-token " +
	"server join token install listen data-dir node-name"

// groupFlags makes the help of a command list commonFlags, or all flags by flagGroups.
func groupFlags(cmd *cobra.Command) {
	defaultUsage := cmd.UsageFunc()
	cmd.SetUsageFunc(func(c *cobra.Command) error {
		if c != cmd { // a subcommand
			return defaultUsage(c)
		}
		out := c.OutOrStderr()
		var usage bytes.Buffer
		c.SetOut(&usage)
		err := defaultUsage(c)
		c.SetOut(out)
		list := "Flags:\n" + strings.TrimRight(c.LocalFlags().FlagUsages(), " \n")
		shown := commonUsage(c)
		if isVerbose, _ := c.Flags().GetBool("verbose"); isVerbose { // the stubs of other systems have no such flag
			shown = groupedUsage(c.LocalFlags())
		}
		_, _ = io.WriteString(out, strings.Replace(usage.String(), list, shown, 1)) // cobra ignores this error too
		return err
	})
}

func commonUsage(cmd *cobra.Command) string {
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	common.SortFlags = false
	for name := range strings.FieldsSeq(commonFlags) {
		if f := cmd.LocalFlags().Lookup(name); f != nil {
			common.AddFlag(f)
		}
	}
	const format = "Flags:\n%s\n  \"%s --help --verbose\" lists all flags."
	return fmt.Sprintf(format, common.FlagUsages(), cmd.CommandPath())
}

func groupedUsage(flags *pflag.FlagSet) string {
	var sections []string
	isListed := map[string]bool{}
	for _, group := range flagGroups {
		section := pflag.NewFlagSet(group.title, pflag.ContinueOnError)
		section.SortFlags = false
		for pattern := range strings.FieldsSeq(group.patterns) {
			flags.VisitAll(func(f *pflag.Flag) {
				matches, _ := path.Match(pattern, f.Name) // the patterns are valid
				if matches && !isListed[f.Name] {
					isListed[f.Name] = true
					section.AddFlag(f)
				}
			})
		}
		if section.HasAvailableFlags() {
			sections = append(sections, fmt.Sprintf("%s Flags:\n%s", group.title, section.FlagUsages()))
		}
	}
	return strings.TrimRight(strings.Join(sections, "\n"), " \n")
}
