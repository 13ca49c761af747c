//go:build linux && integration

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

// These commands check that they run as root before they check most of their input.
func TestNodeCommandsRejectInvalidInput(t *testing.T) {
	expectRejected(t, []invalidCommand{
		{"agent without a server", []string{"agent"}, "--server HOST:PORT"},
		{"agent with an invalid address", []string{"agent", "--server", "127.0.0.1:1", "--node-ip", "here"},
			"--node-ip must be an IP address"},
		{"agent without a token", []string{"agent", "--server", "127.0.0.1:1"}, "mainstay token create --role agent"},
		{"agent with a malformed token", []string{"agent", "--server", "127.0.0.1:1", "--token", "very-secret"},
			"this is not a join token"},
		{"cleanup without an agent", []string{"agent", "--cleanup"}, "no agent has joined a cluster"},
		{"up with an invalid address",
			[]string{"up", "--repo", ".", "--listen", "127.0.0.1:0", "--advertise", "here"},
			"--advertise must be the HOST:PORT"},
	})
}

func TestUpRequiresRepository(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	t.Setenv("MAINSTAY_REPO", "")
	var out bytes.Buffer
	cmd := root()
	cmd.SetErr(&out)
	if code := command.Execute(t.Context(), cmd, []string{"up", "--data-dir", dir}); code != 2 ||
		!strings.Contains(out.String(), "--repo PATH") {
		t.Errorf("code %d: %s", code, out.String())
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("it created %s although the repository is missing: %v", dir, err)
	}
}
