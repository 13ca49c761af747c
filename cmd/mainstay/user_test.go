//go:build linux

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

func TestUserCommandsConfirmOnStderr(t *testing.T) {
	dir := startAdmin(t)
	t.Setenv("MAINSTAY_DATA_DIR", dir)
	file := filepath.Join(dir, "ada")
	for want, args := range map[string][]string{
		"wrote the credentials of ada to " + file: {"user", "create", "ada", "--ttl", "30d", "--file", file},
		"revoked all tokens of ada (2)":           {"user", "revoke", "ada"},
	} {
		var out, errOut strings.Builder
		cmd := root()
		cmd.SetOut(&out)
		cmd.SetErr(&errOut)
		code, said := command.Execute(t.Context(), cmd, args), errOut.String()
		if code != 0 || out.Len() > 0 || !strings.Contains(said, want) || strings.Count(said, "\n") != 1 {
			t.Errorf("%v: code %d, stdout %q, stderr %q", args, code, &out, said)
		}
	}
}
