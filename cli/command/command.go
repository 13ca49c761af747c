// Package command holds what all commands share: exit codes, errors without secrets, arguments, configuration and help.
// Start at Execute.
package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/output"
)

// The exit codes of every command.
const (
	ExitOK        = 0 // success, or no differences
	ExitNegative  = 1 // a negative result: differences, rejected, failed, not found
	ExitError     = 2 // the command could not produce a result
	ExitInterrupt = 130
)

// negativeResult is a negative result, not a failure: the command exits with ExitNegative. Execute prints its text, if
// any.
type negativeResult struct{ text string }

func (n negativeResult) Error() string { return n.text }

// Negativef returns a negative result with a formatted message.
func Negativef(format string, args ...any) error { return negativeResult{fmt.Sprintf(format, args...)} }

// ErrNegative is the negative result of a command that has already printed the reason.
var ErrNegative error = negativeResult{}

// userError is the result of Explain.
type userError struct {
	text string
	err  error
}

func (e userError) Error() string { return e.text }
func (e userError) Unwrap() error { return e.err }

// Explain returns an error with a text for the user in place of that of err. errors.Is and errors.As still find err.
func Explain(err error, format string, args ...any) error {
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
	root.SetFlagErrorFunc(UsageError)
	wrapHelp(root)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && ctx.Err() != nil {
		return ExitInterrupt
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
	var code ExitCode
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &negative):
		if negative.text != "" {
			fmt.Fprintln(w, redact(negative.text))
		}
		return ExitNegative
	}
	fmt.Fprintf(w, "%s %s\n", output.Red.Paint(w, "error:"), wrapError(redact(err.Error()), output.WidthOf(w)))
	return ExitError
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
			lines[i] = strings.Join(output.Wrap(line, width), "\n")
		}
	}
	return strings.TrimPrefix(strings.Join(lines, "\n"), "error: ")
}

// IsNegative reports whether err is a negative result.
func IsNegative(err error) bool { return errors.As(err, &negativeResult{}) }

// ExitCode is the exit code of a command in a container. This process exits with the same code, and prints nothing.
type ExitCode int

func (e ExitCode) Error() string { return "exit code " + strconv.Itoa(int(e)) }
