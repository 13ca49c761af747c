// Package cli implements the client commands: they query the API over HTTPS, or read the local Git repository, and
// print. The package changes no objects, imports no server or node package, and builds for Linux, macOS and Windows.
// Start at Commands; each command has a file of its own.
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
)

// The exit codes of every command.
const (
	exitOK        = 0 // success, or no differences
	exitNegative  = 1 // a negative result: differences, rejected, failed, not found
	exitError     = 2 // the command could not produce a result
	exitInterrupt = 130
)

// The IDs of the groups in which the root command's help lists commands. The root must add the groups with these IDs.
const (
	GroupInspect    = "cluster"
	GroupGit        = "commit"
	GroupManagement = "run"
)

// Groups returns the groups of the root command's help, in order.
func Groups() []*cobra.Group {
	return []*cobra.Group{
		{ID: GroupManagement, Title: "Cluster Management Commands:"},
		{ID: GroupGit, Title: "Git Workflow Commands:"},
		{ID: GroupInspect, Title: "Inspection and Debugging Commands:"},
	}
}

// Commands returns the client commands.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		statusCommand(), getCommand(), describeCommand(), logsCommand(), eventsCommand(), hostsCommand(),
		historyCommand(), waitCommand(), lintCommand(), planCommand(), diffCommand(), blameCommand(), versionCommand(),
		healthCommand(), initCommand(), renderCommand(),
		topCommand(), openCommand(), execCommand(), portForwardCommand(), keyCommand(), secretCommand(),
		restartCommand(), runCommand(), setCommand(),
		lockCommand(), backupCommand(),
	}
}

// negativeResult is a negative result, not a failure: the command exits with exitNegative. Execute prints its text, if
// any.
type negativeResult struct{ text string }

func (n negativeResult) Error() string { return n.text }

// Negativef returns a negative result with a formatted message.
func Negativef(format string, args ...any) error { return negativeResult{fmt.Sprintf(format, args...)} }

// errNegative is the negative result of a command that has already printed the reason.
var errNegative error = negativeResult{}

// userError is the result of explain.
type userError struct {
	text string
	err  error
}

func (e userError) Error() string { return e.text }
func (e userError) Unwrap() error { return e.err }

// explain returns an error with a text for the user in place of that of err. errors.Is and errors.As still find err.
func explain(err error, format string, args ...any) error {
	return userError{fmt.Sprintf(format, args...), err}
}

// Execute runs root with args and returns the exit code: 0 for success, 1 for a negative result, 2 for an error, 130 if
// ctx was canceled first. It prints errors to root's error stream.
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
	if word, unknown := findUnknownCommand(root, args); err != nil && unknown {
		err = unknownCommandError(root, word)
		if hint := foreignCommandHint(args[slices.Index(args, word):]); hint != "" {
			err = errors.New(hint)
		}
	}
	return reportError(cmd.ErrOrStderr(), err, redactor(cmd, args))
}

// reportError prints err with its secrets redacted, and returns the exit code for err.
func reportError(w io.Writer, err error, redact func(string) string) int {
	var negative negativeResult
	var code exitCode
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &negative):
		if negative.text != "" {
			fmt.Fprintln(w, redact(negative.text))
		}
		return exitNegative
	}
	fmt.Fprintf(w, "%s %s\n", red.paint(w, "error:"), wrapError(redact(err.Error()), widthOf(w)))
	return exitError
}

// wrapError wraps the lines of an error at width. Indented lines are commands to copy, so they are not wrapped.
func wrapError(text string, width int) string {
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
	return fmt.Errorf("%w\nSee `%s --help`", suggestFlag(cmd, redactFlagError(err)), cmd.CommandPath())
}

// NoArgs rejects any argument. If cmd has subcommands, the error says that the argument is not one of them.
func NoArgs(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case cmd.HasAvailableSubCommands():
		return unknownCommandError(cmd, args[0])
	}
	err := fmt.Errorf("`%s` accepts no arguments", cmd.CommandPath())
	if flag := firstFlag.FindString(cmd.Use); flag != "" && !cmd.Flags().Changed(flag[len("--"):]) {
		err = fmt.Errorf("%w; did you mean to put %s before the argument?", err, flag)
	}
	return usageError(cmd, err)
}

// firstFlag matches the first flag in a command's usage. A stray argument was probably meant as that flag's value.
var firstFlag = regexp.MustCompile(`--[a-z-]+`)

// OneArg requires exactly one argument. what describes the argument in errors, such as "the ID of a token".
func OneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return nil
		}
		err := fmt.Errorf("`%s` requires exactly one argument, %s; got %d", cmd.CommandPath(), what, len(args))
		return usageError(cmd, err)
	}
}

// AtMostOneArg allows one argument or none. what describes the argument in errors.
func AtMostOneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) <= 1 {
			return nil
		}
		err := fmt.Errorf("`%s` accepts at most one argument, %s; got %d", cmd.CommandPath(), what, len(args))
		return usageError(cmd, err)
	}
}

// findUnknownCommand returns the argument that is in the command position but is not one of root's commands.
func findUnknownCommand(root *cobra.Command, args []string) (word string, unknown bool) {
	_, _, err := root.Find(args)
	if err == nil {
		return "", false
	}
	_, err = fmt.Sscanf(err.Error(), "unknown command %q", &word)
	return word, err == nil
}

// unknownCommandError returns a one-line error for an unknown command. Cobra's own error has several lines.
func unknownCommandError(parent *cobra.Command, word string) error {
	prefix := strings.TrimPrefix(parent.CommandPath()+" ", parent.Root().Name()+" ")
	// The maximum edit distance. This is cobra's default, but cobra sets it only for the suggestions that it prints.
	parent.SuggestionsMinimumDistance = 2
	shown := prefix + redactedName(word)
	if suggestions := parent.SuggestionsFor(word); len(suggestions) > 0 {
		return fmt.Errorf("unknown command %q; did you mean %s?", shown, strings.Join(suggestions, " or "))
	}
	return fmt.Errorf("unknown command %q; see `%s --help`", shown, parent.CommandPath())
}

// isNegative reports whether err is a negative result.
func isNegative(err error) bool { return errors.As(err, &negativeResult{}) }
