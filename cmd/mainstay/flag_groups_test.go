//go:build linux

package main

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

func helpOf(t *testing.T, args ...string) string {
	var out bytes.Buffer
	cmd := root()
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	command.Execute(t.Context(), cmd, append(args, "--help"))
	return out.String()
}

func TestHelpListsEachFlagOnceInAGroup(t *testing.T) {
	listed := regexp.MustCompile(`(?m)^ +(?:-\w, )?--([\w-]+)`)
	for name, first := range map[string]string{"up": "repo", "server": "repo", "agent": "server"} {
		_, flags, _ := strings.Cut(helpOf(t, name), " Flags:\n")
		var got []string
		for _, match := range listed.FindAllStringSubmatch(flags, -1) {
			got = append(got, match[1])
		}
		want := []string{"config", "help"}
		cmd, _, _ := root().Find([]string{name})
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				want = append(want, f.Name)
			}
		})
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) || got[0] != first {
			t.Errorf("%s lists %v, want %s and then the rest of %v", name, got, first, want)
		}
		_, others, _ := strings.Cut(flags, "Other Flags:\n")
		if n := len(listed.FindAllString(others, -1)); n != 3 {
			t.Errorf("%s has flags without a group:\n%s", name, others)
		}
	}
}

func TestHelpBeginsWithTheCommandsOfANormalDay(t *testing.T) {
	start, _, _ := strings.Cut(helpOf(t), "\n  init ")
	for _, name := range strings.Fields("ps logs exec status plan wait history backup secret revert") {
		if !strings.Contains(start, "\n  "+name+" ") {
			t.Errorf("%s is not in the first group:\n%s", name, start)
		}
	}
	if !strings.Contains(start, "compose.yaml") {
		t.Errorf("there is no example for Compose:\n%s", start)
	}
}
