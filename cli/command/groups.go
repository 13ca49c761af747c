package command

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Group is a section in the help of the root command.
type Group struct {
	Title string
	Main  string // the commands that get a line each, separated by spaces
	More  string // those that are only named
}

// Groups returns the sections in the order in which people need them.
func Groups() []Group {
	return []Group{
		{"Set up", "init up", "follow key"},
		{"Deploy", "plan wait revert secret restart", "lint run set update lock render"},
		{"Look", "status ps logs get describe history exec open", "health events top hosts port-forward blame diff"},
		{"Protect data", "backup drill", "snapshot alerts"},
		{"Manage machines", "agent server token node", "user webhook ca reset cleanup version completion help"},
	}
}

// ListCommands returns the sections of the root command's help.
func ListCommands(root *cobra.Command) string {
	var b strings.Builder
	for _, group := range Groups() {
		fmt.Fprintf(&b, "\n%s:\n", group.Title)
		for name := range strings.FieldsSeq(group.Main) {
			cmd, _, _ := root.Find([]string{name}) // a test checks the names
			fmt.Fprintf(&b, "  %-9s  %s\n", name, cmd.Short)
		}
		fmt.Fprintf(&b, "  Also: %s\n", strings.ReplaceAll(group.More, " ", ", "))
	}
	return b.String()
}
