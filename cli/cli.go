// Package cli holds the commands that only read: they query the API over HTTPS, or read local files, and print. It
// changes nothing, and imports neither the store nor the server. Start at Commands; each command has a file of its own.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The exit codes of every command.
const (
	exitOK        = 0 // fine, or no difference
	exitNegative  = 1 // the answer is no: differences, rejected, failed, not found
	exitError     = 2 // there is no answer
	exitInterrupt = 130
)

// The IDs of the groups in which the root command's help lists commands. The root must add the groups with these IDs.
const (
	GroupCluster = "cluster"
	GroupCommit  = "commit"
	GroupRun     = "run"
)

// Groups returns the groups of the root command's help, in order.
func Groups() []*cobra.Group {
	return []*cobra.Group{
		{ID: GroupRun, Title: "Run a cluster:"},
		{ID: GroupCommit, Title: "Before and after a commit:"},
		{ID: GroupCluster, Title: "Look into the cluster:"},
	}
}

// Commands returns the commands that only read.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		statusCommand(), getCommand(), describeCommand(), logsCommand(), eventsCommand(), hostsCommand(),
		historyCommand(), waitCommand(), lintCommand(), planCommand(), diffCommand(), blameCommand(), versionCommand(),
		topCommand(), openCommand(), execCommand(), portForwardCommand(),
	}
}

// negative is a negative answer, not a failure: the command exits with exitNegative. Its text, if any, has yet to be
// printed.
type negative struct{ text string }

func (n negative) Error() string { return n.text }

// no returns a negative answer that says why.
func no(format string, args ...any) error { return negative{fmt.Sprintf(format, args...)} }

// errSaidNo is the negative answer of a command that has already printed the reason.
var errSaidNo = negative{}

// advice is an error whose text tells the user what to do about it. Its cause is not printed: it is there for errors.Is
// and errors.As.
type advice struct {
	text string
	err  error
}

func (a advice) Error() string { return a.text }
func (a advice) Unwrap() error { return a.err }

// Execute runs root with args and returns the exit code: 0 for success, 1 for a negative answer, 2 for an error, 130 if
// ctx ended first. It prints errors to root's error stream.
func Execute(ctx context.Context, root *cobra.Command, args []string) int {
	if len(args) > 1 && args[0] == "help" { // for an unknown command, cobra's `help` prints the whole help
		args = append(slices.Clone(args[1:]), "--help")
	}
	root.SetArgs(args)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(usageError)
	wrapHelp(root)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && ctx.Err() != nil {
		return exitInterrupt
	}
	if word, unknown := unknownCommand(root, args); err != nil && unknown {
		err = noCommand(root, word)
		if here := byHabit(args[slices.Index(args, word):]); here != "" {
			err = errors.New(here)
		}
	}
	return report(cmd.ErrOrStderr(), err)
}

// report prints err and returns its exit code.
func report(w io.Writer, err error) int {
	var answer negative
	var code exitCode
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &answer):
		if answer.text != "" {
			fmt.Fprintln(w, answer.text)
		}
		return exitNegative
	}
	fmt.Fprintf(w, "%s %s\n", paint(w, red, "error:"), fitError(err.Error(), widthOf(w)))
	return exitError
}

// fitError wraps the lines of an error at width. Indented lines are commands to copy, so they stay whole.
func fitError(text string, width int) string {
	if width == 0 {
		return text
	}
	lines := strings.Split(text, "\n")
	lines[0] = "error: " + lines[0]
	for i, line := range lines {
		if !strings.HasPrefix(line, " ") {
			lines[i] = strings.Join(wrap(line, width), "\n")
		}
	}
	return strings.TrimPrefix(strings.Join(lines, "\n"), "error: ")
}

func usageError(cmd *cobra.Command, err error) error {
	return fmt.Errorf("%w\nSee `%s --help`", nearFlag(cmd, plainFlagError(err)), cmd.CommandPath())
}

// NoArgs rejects any argument. If cmd has subcommands, the error says that the argument is not one of them.
func NoArgs(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case cmd.HasAvailableSubCommands():
		return noCommand(cmd, args[0])
	}
	err := fmt.Errorf("`%s` takes no arguments, but was given %q", cmd.CommandPath(), args[0])
	if flag := firstFlag.FindString(cmd.Use); flag != "" && !cmd.Flags().Changed(flag[len("--"):]) {
		err = fmt.Errorf("%w; did you mean %s %s?", err, flag, args[0])
	}
	return usageError(cmd, err)
}

// firstFlag matches the first flag in a command's usage: an argument without a flag was probably meant as its value.
var firstFlag = regexp.MustCompile(`--[a-z-]+`)

// OneArg requires exactly one argument. what describes it in errors, such as "the ID of a token".
func OneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return nil
		}
		err := fmt.Errorf("`%s` takes one argument, %s, not %d", cmd.CommandPath(), what, len(args))
		return usageError(cmd, err)
	}
}

// AtMostOneArg allows one argument or none. what describes it in errors.
func AtMostOneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) <= 1 {
			return nil
		}
		err := fmt.Errorf("`%s` takes at most one argument, %s, not %d", cmd.CommandPath(), what, len(args))
		return usageError(cmd, err)
	}
}

// unknownCommand returns the word of args that should name one of root's commands but does not.
func unknownCommand(root *cobra.Command, args []string) (word string, unknown bool) {
	_, _, err := root.Find(args)
	if err == nil {
		return "", false
	}
	_, err = fmt.Sscanf(err.Error(), "unknown command %q", &word)
	return word, err == nil
}

// noCommand returns the error for an unknown command: in one line, where cobra prints several.
func noCommand(parent *cobra.Command, word string) error {
	below := strings.TrimPrefix(parent.CommandPath()+" ", parent.Root().Name()+" ")
	// How many letters may differ. This is cobra's default, but cobra sets it only for the suggestions that it prints.
	parent.SuggestionsMinimumDistance = 2
	if near := parent.SuggestionsFor(word); len(near) > 0 {
		return fmt.Errorf("no command %q; did you mean %s?", below+word, strings.Join(near, " or "))
	}
	return fmt.Errorf("no command %q; `%s --help` lists them", below+word, parent.CommandPath())
}

// plainFlagError replaces the parser's error, which names Go functions, with one that says which values the flag takes.
func plainFlagError(err error) error {
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return err
	}
	flag := invalid.GetFlag()
	wants := map[string]string{
		"duration": "a time in hours, minutes or seconds, such as 48h (two days), 1h30m or 90s",
		"lifetime": "a time in days, hours or minutes, such as 30d, 1d12h or 90m",
		"int":      "a whole number",
		"int64":    "a whole number",
		"bool":     "true or false",
	}[flag.Value.Type()]
	if wants == "" {
		return err
	}
	return advice{fmt.Sprintf("--%s must be %s, not %q", flag.Name, wants, invalid.GetValue()), err}
}
