package command

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func UsageError(cmd *cobra.Command, err error) error {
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
	return UsageError(cmd, err)
}

// firstFlag matches the first flag in a command's usage. A stray argument was probably meant as that flag's value.
var firstFlag = regexp.MustCompile(`--[a-z-]+`)

// CountArgs requires from least to most arguments. In the error, complaint follows the command's name, with the number
// of arguments in place of %d.
func CountArgs(least, most int, complaint string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) >= least && len(args) <= most {
			return nil
		}
		return UsageError(cmd, fmt.Errorf("`%s` "+complaint, cmd.CommandPath(), len(args)))
	}
}

// OneArg requires exactly one argument. what describes the argument in errors, such as "the ID of a token".
func OneArg(what string) cobra.PositionalArgs {
	return CountArgs(1, 1, "requires exactly one argument, "+what+"; got %d")
}

// AtMostOneArg allows one argument or none. what describes the argument in errors.
func AtMostOneArg(what string) cobra.PositionalArgs {
	return CountArgs(0, 1, "accepts at most one argument, "+what+"; got %d")
}

// Parent adds subcommands to cmd, which itself only prints its help. Its Args default to NoArgs.
func Parent(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	if cmd.Args == nil {
		cmd.Args = NoArgs
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.AddCommand(subcommands...)
	return cmd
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

// suggestFlag adds a suggestion to an unknown-flag error. It returns other errors unchanged.
func suggestFlag(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return err
	}
	clusterWide := cmd.Flags().Lookup("namespace") == nil || cmd.Name() == "status" // -n is only a fallback there
	if clusterWide && slices.Contains([]string{"A", "n", "all-namespaces", "namespace"}, unknown.GetSpecifiedName()) {
		return Explain(err, "%s: `%s` always covers all namespaces", err, cmd.CommandPath())
	}
	if unknown.GetSpecifiedShortnames() != "" {
		return err
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	similar := SimilarNames(unknown.GetSpecifiedName(), names)
	if len(similar) == 0 {
		return err
	}
	return Explain(err, "%s; did you mean --%s?", err, strings.Join(similar, " or --"))
}

// SimilarNames returns the names that are spelled like word.
func SimilarNames(word string, names []string) []string {
	// Cobra suggests only commands, so each name becomes one.
	all := &cobra.Command{SuggestionsMinimumDistance: 2}
	for _, name := range names {
		all.AddCommand(&cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}})
	}
	return all.SuggestionsFor(word)
}
