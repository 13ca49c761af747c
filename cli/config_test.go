package cli

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

// settings are the values that a command got for its flags, one of each type.
type settings struct {
	repo  string
	poll  time.Duration
	count int
	quick bool
	hosts []string
}

// runConfigured runs a command with args and returns the values of its flags.
func runConfigured(t *testing.T, args ...string) (settings, outcome) {
	t.Helper()
	var s settings
	root := &cobra.Command{Use: "mainstay"}
	command.AddConfigFlag(root)
	up := &cobra.Command{Use: "up", RunE: func(*cobra.Command, []string) error { return nil }}
	up.Flags().StringVar(&s.repo, "repo", "default", "")
	up.Flags().DurationVar(&s.poll, "poll-every", time.Second, "")
	up.Flags().IntVar(&s.count, "count", 0, "")
	up.Flags().BoolVar(&s.quick, "quick", false, "")
	up.Flags().StringSliceVar(&s.hosts, "hosts", nil, "")
	other := &cobra.Command{Use: "other", RunE: func(*cobra.Command, []string) error { return nil }}
	other.Flags().String("elsewhere", "", "")
	root.AddCommand(up, other)
	var out, errOut strings.Builder
	root.SetOut(&out)
	root.SetErr(&errOut)
	code := command.Execute(t.Context(), root, append([]string{"up"}, args...))
	return s, outcome{code, out.String(), errOut.String()}
}

func TestConfigPrecedence(t *testing.T) {
	file := t.TempDir() + "/mainstay.yaml"
	writeFile(t, file, "repo: file\npoll-every: 3m\ncount: 1000000\nquick: true\nhosts: [a, b]\nelsewhere: x\n")
	t.Setenv("MAINSTAY_POLL_EVERY", "2m")
	t.Setenv("MAINSTAY_REPO", "environment")
	t.Setenv("MAINSTAY_CONFIG", file)
	got, result := runConfigured(t, "--repo", "flag")
	want := settings{
		repo:  "flag",
		poll:  2 * time.Minute,
		count: 1000000,
		quick: true,
		hosts: []string{"a", "b"},
	}
	if !reflect.DeepEqual(got, want) || result.code != 0 {
		t.Errorf("got %+v, want %+v; %+v", got, want, result)
	}
}

func TestConfigErrorsNameTheirSource(t *testing.T) {
	for name, tc := range map[string]struct{ file, env, want string }{
		"unknown key":  {"rpeo: x\n", "", `"rpeo" is not a flag of any command`},
		"wrong value":  {"count: many\n", "", "mainstay.yaml: count: "},
		"nested":       {"repo: {url: x}\n", "", "mainstay.yaml: repo: must be a single value"},
		"no mapping":   {"- a\n", "", "must be a YAML mapping of flags to values"},
		"environment":  {"", "soon", "environment variable MAINSTAY_POLL_EVERY: "},
		"not a number": {"count: 1.5\n", "", "mainstay.yaml: count: "},
	} {
		t.Run(name, func(t *testing.T) {
			file := t.TempDir() + "/mainstay.yaml"
			writeFile(t, file, tc.file)
			if tc.env != "" {
				t.Setenv("MAINSTAY_POLL_EVERY", tc.env)
			}
			if _, got := runConfigured(t, "--config", file); got.code != 2 || !strings.Contains(got.err, tc.want) {
				t.Errorf("code %d, stderr %q, want %q", got.code, got.err, tc.want)
			}
		})
	}
	_, got := runConfigured(t, "--config", "/nowhere.yaml")
	if got.code != 2 || !strings.Contains(got.err, "/nowhere.yaml") {
		t.Errorf("missing file: %+v", got)
	}
}
