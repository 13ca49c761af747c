//go:build linux

package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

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

func TestLifetimeAcceptsDays(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"30d": 720 * time.Hour, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour, "90m": 90 * time.Minute,
		"d": 0, "1d2": 0, "1d1d": 0, "-1d": 0, "1..d": 0, "999999999999d": 0, // not valid
	} {
		var got lifetime
		if err := got.Set(text); time.Duration(got) != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %s, %v, want %s", text, &got, err, want)
		}
	}
}
