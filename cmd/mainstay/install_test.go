//go:build linux

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/packaging/systemd"
)

func serviceFor(t *testing.T, line string) (systemd.Service, error) {
	t.Helper()
	args := strings.Fields(line)
	cmd, flags, err := root().Find(args)
	if err == nil {
		err = cmd.ParseFlags(flags)
	}
	if err != nil {
		t.Fatal(err)
	}
	return serviceOf(cmd, args)
}

func TestServiceGetsTheCommandsFlags(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for _, name := range inheritedVariables {
		t.Setenv(name, "")
	}
	t.Setenv("MAINSTAY_BRANCH", "ignored")
	t.Setenv("MAINSTAY_POLL", "1m")
	t.Setenv(gitTokenEnv, "secret")
	s, err := serviceFor(t, "server --install --repo . --branch prod --path clusters/a --key-file k --data-dir d "+
		"--forge-hook-secret h --join a --join b --non-voter --token mainstay1.a.b.c")
	if err != nil {
		t.Fatal(err)
	}
	wantFlags := map[string][]string{
		"repo": {dir}, "branch": {"prod"}, "path": {"clusters/a"}, "poll": {"1m"}, "join": {"a", "b"},
		"key-file": {filepath.Join(dir, "k")}, "forge-webhook-secret": {filepath.Join(dir, "h")}, "non-voter": {"true"},
	}
	wantEnvironment := map[string]string{
		"MAINSTAY_TOKEN": "mainstay1.a.b.c", "MAINSTAY_DATA_DIR": filepath.Join(dir, "d"), gitTokenEnv: "secret",
	}
	if diff := cmp.Diff(wantFlags, s.Flags) + cmp.Diff(wantEnvironment, s.Environment); diff != "" {
		t.Errorf("the service (-want +got):\n%s", diff)
	}
}

func TestServiceNeverCleansUp(t *testing.T) {
	for _, flag := range []string{"--cleanup", "--drill", "--config=up.yaml"} {
		if _, err := serviceFor(t, "up --install "+flag); err == nil {
			t.Errorf("%s was accepted", flag)
		}
	}
}

func TestMissingEngineIsNoticed(t *testing.T) {
	if err := engine.Ping(t.Context(), "unix://"+filepath.Join(t.TempDir(), "none")); err == nil {
		t.Error("a socket that does not exist has responded")
	}
}
