package cli

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"
)

const configFlag = "config"

// AddConfigFlag adds --config to root, and lets every command below root take its flags from the environment and from
// that file, too. It works through root's PersistentPreRunE, so a command that sets its own hook reads neither source.
func AddConfigFlag(root *cobra.Command) {
	const usage = "YAML file with flags, such as `FILE` with the line \"repo: /srv/app.git\""
	root.PersistentFlags().String(configFlag, "", usage)
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return configure(cmd) }
}

// configure sets the flags of cmd that were not given on the command line: from the environment (--data-dir from
// MAINSTAY_DATA_DIR), else from the YAML file named by --config or MAINSTAY_CONFIG (key data-dir). The file may also
// hold flags of other commands. A key that is not a flag of any command is an error.
func configure(cmd *cobra.Command) error {
	if err := fromEnvironment(cmd); err != nil {
		return err
	}
	path := ""
	if f := cmd.Flags().Lookup(configFlag); f != nil {
		path = f.Value.String()
	}
	if path == "" {
		return nil
	}
	return fromFile(cmd, path)
}

// environmentName returns the name of the environment variable that sets a flag.
func environmentName(flag string) string {
	return "MAINSTAY_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

func fromEnvironment(cmd *cobra.Command) error {
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		value, ok := os.LookupEnv(environmentName(f.Name))
		if !ok || f.Changed || isAction(f) {
			return
		}
		if err := cmd.Flags().Set(f.Name, value); err != nil {
			errs = append(errs, fmt.Errorf("environment variable %s: %w", environmentName(f.Name), plainFlagError(err)))
		}
	})
	return errors.Join(errs...)
}

func fromFile(cmd *cobra.Command, path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the file of --config: %w", err)
	}
	var values map[string]any
	if err := yaml.UnmarshalStrict(data, &values); err != nil {
		return fmt.Errorf("%s must be a YAML mapping of flags to values: %w", path, err)
	}
	known := flagNames(cmd.Root())
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !known[key] {
			errs = append(errs, fmt.Errorf("%s: %q is not a flag of any command", path, key))
			continue
		}
		f := cmd.Flags().Lookup(key)
		if f == nil || f.Changed {
			continue
		}
		if err := setFlag(cmd.Flags(), key, values[key]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %s: %w", path, key, plainFlagError(err)))
		}
	}
	return errors.Join(errs...)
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

// isAction reports whether the flag acts like a command of its own. Such a flag counts only on the command line.
func isAction(f *pflag.Flag) bool { return f.Name == "help" || f.Name == "version" }

// flagNames returns the flags that a file may set: those of cmd and of all commands below it, without --config itself,
// --help and --version.
func flagNames(cmd *cobra.Command) map[string]bool {
	names := map[string]bool{}
	add := func(f *pflag.Flag) {
		if !isAction(f) && f.Name != configFlag {
			names[f.Name] = true
		}
	}
	cmd.Flags().VisitAll(add)
	cmd.PersistentFlags().VisitAll(add)
	for _, sub := range cmd.Commands() {
		for name := range flagNames(sub) {
			names[name] = true
		}
	}
	return names
}
