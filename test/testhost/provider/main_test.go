//go:build integration

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestMachineBootsAlthoughTheProviderIsKilled(t *testing.T) {
	var binaries testhost.Binaries
	t.Cleanup(binaries.Remove)
	path := binaries.Build(t, "github.com/mainstay-cluster/mainstay/test/testhost/provider")
	program, err := provider.NewProgram(path)
	if err != nil {
		t.Fatal(err)
	}
	agent := filepath.Join(t.TempDir(), "agent")
	if err := os.WriteFile(agent, []byte("#!/bin/sh\ntouch \"$0.started\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	hosts := testhost.Provider{Network: testhost.NewNetwork(t).Name()}
	t.Setenv("TESTHOST_NETWORK", hosts.Network)
	t.Setenv("TESTHOST_AGENT", agent)

	req := provider.CreateRequest{Cluster: "home", Pool: "big", Name: "big-1", Servers: []string{"s1:7443"}, Token: "t"}
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	created := make(chan error, 1)
	go func() { created <- program.Create(ctx, req) }()
	await(t, "the machine is listed", func() bool {
		machines, _ := hosts.List(t.Context(), provider.ListRequest{Cluster: "home"})
		return len(machines) == 1 || len(created) == 1
	})
	kill()
	if err := <-created; err != nil && !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}

	await(t, "the agent starts", func() bool {
		_, err := os.Stat(agent + ".started")
		return err == nil
	})
}

// await polls until done returns true. Its timeout only guards against hangs.
func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	const timeout = 3 * time.Minute
	for start := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > timeout {
			t.Fatalf("%s: not within %s", what, timeout)
		}
	}
}
