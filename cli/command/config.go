package command

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"
)

const configFlag = "config"

// AddConfigFlag adds --config to root, and lets every subcommand also read its flags from the environment and from that
// file. It works through root's PersistentPreRunE, so a command that sets its own hook reads neither source.
func AddConfigFlag(root *cobra.Command) {
	const usage = "YAML `FILE` with flag values, such as \"repo: /srv/app.git\""
	root.PersistentFlags().String(configFlag, "", usage)
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return applyConfig(cmd) }
}

// aliasAnnotation is the flag annotation that lists a flag's aliases.
const aliasAnnotation = "mainstay/aliases"

// AddFlagAlias makes alias another name for an existing flag: on the command line, in the environment and in the
// --config file. Help does not list it.
func AddFlagAlias(flags *pflag.FlagSet, name, alias string) {
	aliases := append(flags.Lookup(name).Annotations[aliasAnnotation], alias)
	_ = flags.SetAnnotation(name, aliasAnnotation, aliases) // fails only if the flag does not exist
	normalize := flags.GetNormalizeFunc()
	flags.SetNormalizeFunc(func(f *pflag.FlagSet, given string) pflag.NormalizedName {
		if given == alias {
			given = name
		}
		return normalize(f, given)
	})
}

// argsOnlyAnnotation marks the flags of ReadOnlyFromArgs.
const argsOnlyAnnotation = "mainstay/args-only"

// ReadOnlyFromArgs keeps the environment and the --config file from setting a flag. Values there may have been meant
// for another command, which had the flag first.
func ReadOnlyFromArgs(flags *pflag.FlagSet, name string) {
	_ = flags.SetAnnotation(name, argsOnlyAnnotation, []string{"true"}) // fails only if the flag does not exist
}

// AddCommitFlag adds --commit, and its former name --at.
func AddCommitFlag(flags *pflag.FlagSet, commit *string, usage string) {
	flags.StringVar(commit, "commit", "", usage)
	ReadOnlyFromArgs(flags, "commit")
	flags.Func("at", usage, func(value string) error {
		if !flags.Changed("commit") { // this value may come from the environment
			*commit = value
		}
		return nil
	})
	flags.Lookup("at").Hidden = true
}

// nameAndAliases returns all names of a flag, with the primary name first.
func nameAndAliases(f *pflag.Flag) []string {
	return append([]string{f.Name}, f.Annotations[aliasAnnotation]...)
}

// applyConfig sets the flags of cmd that were not given on the command line. It first reads the environment
// (MAINSTAY_DATA_DIR for --data-dir), and then the YAML file named by --config or MAINSTAY_CONFIG (key data-dir). The
// file may also hold flags of other commands. A key that is not a flag of any command is an error.
func applyConfig(cmd *cobra.Command) error {
	if err := applyEnvironment(cmd); err != nil {
		return err
	}
	if path, _ := cmd.Flags().GetString(configFlag); path != "" {
		return applyConfigFile(cmd, path)
	}
	return nil
}

// EnvironmentName returns the name of the environment variable that sets a flag.
func EnvironmentName(flag string) string {
	return "MAINSTAY_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

func applyEnvironment(cmd *cobra.Command) error {
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		for _, name := range nameAndAliases(f) {
			variable := EnvironmentName(name)
			value, ok := os.LookupEnv(variable)
			if !ok || f.Changed || isArgsOnly(f) {
				continue
			}
			if err := cmd.Flags().Set(f.Name, value); err != nil {
				errs = append(errs, fmt.Errorf("environment variable %s: %w", variable, redactFlagError(err)))
			}
		}
	})
	return errors.Join(errs...)
}

// GivenFlags returns the values of the flags of cmd as they were typed, in args or else in the environment.
func GivenFlags(cmd *cobra.Command, args []string) (map[string][]string, error) {
	given := map[string][]string{}
	err := cmd.Flags().ParseAll(args, func(f *pflag.Flag, value string) error {
		given[f.Name] = append(given[f.Name], value)
		return nil
	})
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		for _, name := range nameAndAliases(f) {
			if value, ok := os.LookupEnv(EnvironmentName(name)); ok && given[f.Name] == nil && !isArgsOnly(f) {
				given[f.Name] = []string{value}
			}
		}
	})
	return given, err
}

func applyConfigFile(cmd *cobra.Command, path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the --config file: %w", err)
	}
	var values map[string]any
	if err := yaml.UnmarshalStrict(data, &values); err != nil {
		return fmt.Errorf("%s must be a YAML mapping of flags to values%s", path, lineOfError(err))
	}
	known := flagNames(cmd.Root())
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !known[key] {
			errs = append(errs, fmt.Errorf("%s: %q is not a flag of any command", path, redactedName(key)))
			continue
		}
		f := cmd.Flags().Lookup(key)
		if f == nil || f.Changed || isArgsOnly(f) {
			continue
		}
		if err := setFlag(cmd.Flags(), key, values[key]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %s: %w", path, key, redactFlagError(err)))
		}
	}
	return errors.Join(errs...)
}

// errorLine matches the line number in a YAML parse error. The rest of the error may quote a secret value.
var errorLine = regexp.MustCompile(`line \d+`)

func lineOfError(err error) string {
	if line := errorLine.FindString(err.Error()); line != "" {
		return ", without duplicate keys: check " + line
	}
	return ""
}

func setFlag(flags *pflag.FlagSet, name string, value any) error {
	switch v := value.(type) {
	case nil:
		return nil
	case map[string]any:
		return errors.New("must be a single value, or a list for a flag that can be repeated")
	case []any:
		for _, item := range v {
			if err := setFlag(flags, name, item); err != nil {
				return err
			}
		}
		return nil
	case float64:
		return flags.Set(name, strconv.FormatFloat(v, 'f', -1, 64))
	}
	return flags.Set(name, fmt.Sprint(value))
}

// isArgsOnly reports whether a flag is read only from the command line, like those that act as a command.
func isArgsOnly(f *pflag.Flag) bool {
	return slices.Contains([]string{"help", "version", "install"}, f.Name) || f.Annotations[argsOnlyAnnotation] != nil
}

// flagNames returns the flags that a config file may set: those of cmd and all its subcommands, except --config
// and those that are read only from the command line.
func flagNames(cmd *cobra.Command) map[string]bool {
	names := map[string]bool{}
	add := func(f *pflag.Flag) {
		if isArgsOnly(f) || f.Name == configFlag {
			return
		}
		for _, name := range nameAndAliases(f) {
			names[name] = true
		}
	}
	cmd.Flags().VisitAll(add)
	cmd.PersistentFlags().VisitAll(add)
	for _, sub := range cmd.Commands() {
		maps.Copy(names, flagNames(sub))
	}
	return names
}
