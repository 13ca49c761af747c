//go:build linux

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

func TestUpAndAgentRequireRoot(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if os.Geteuid() == 0 {
		if err := syscall.Seteuid(65534); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = syscall.Seteuid(0) }()
	}
	for _, args := range [][]string{{"up", "--repo", filepath.Join(dir, "repo")}, {"agent", "--server", "s1"}} {
		var out bytes.Buffer
		cmd := root()
		cmd.SetErr(&out)
		code := command.Execute(t.Context(), cmd, append(args, "--data-dir", dir))
		if code != 2 || !strings.Contains(out.String(), "requires root") {
			t.Errorf("%s: code %d: %s", args[0], code, out.String())
		}
	}
}

func TestVersionFlag(t *testing.T) {
	t.Setenv("MAINSTAY_VERSION", "v1.2.3") // a CI pipeline may set this; it must not be read as a flag
	for _, args := range [][]string{{"--version"}, {}} {
		var out bytes.Buffer
		cmd := root()
		cmd.SetOut(&out)
		if code := command.Execute(t.Context(), cmd, args); code != 0 || !strings.Contains(out.String(), "ersion") {
			t.Errorf("%v: code %d: %s", args, code, out.String())
		}
	}
}
