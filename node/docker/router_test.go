//go:build integration

package docker

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestRouterIsNoPodAndOutlivesAgent(t *testing.T) {
	f := newFixture(t)
	config := testConfig(t.Output(), f.host.DockerHost(), f.routerManager.dataDir)
	config.Program = testhost.GoBinary(t, "./testdata/router")
	r, err := New(config)
	check(t, err)
	defer r.Close()
	f.Runtime = r
	program, err := f.Program()
	check(t, err)
	check(t, f.StartRouter(t.Context(), 1, netip.AddrPort{}))
	want := "router --dir /router --number 1 --program " + program
	called := filepath.Join(f.RouterDir(), "called")
	for limit := time.Now().Add(hangGuard); ; time.Sleep(10 * time.Millisecond) {
		got, err := os.ReadFile(called)
		if string(got) == want {
			break
		}
		if time.Now().After(limit) {
			t.Fatalf("the router was called by %q, %v, want %q", got, err, want)
		}
	}
	pods, err := f.Pods(t.Context())
	if err != nil || len(pods) > 0 {
		t.Errorf("the router counts as Pods %v, %v", pods, err)
	}
	routers, err := f.reopen(t).Routers(t.Context())
	if got := fmt.Sprint(routers, err); got != fmt.Sprintf("[{1 %s true invalid AddrPort}] <nil>", program) {
		t.Errorf("routers are %s", got)
	}

	check(t, f.RemoveRouter(t.Context(), 1))
	check(t, f.StartRouter(t.Context(), 2, netip.AddrPort{}))
	check(t, f.Cleanup(t.Context()))
	if routers, err = f.Routers(t.Context()); err != nil || len(routers) > 0 {
		t.Errorf("after a cleanup: %v, %v", routers, err)
	}
	if _, err := net.DialTimeout("tcp", "127.0.0.1:80", time.Second); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("its port after a cleanup: %v", err)
	}
}

// In a router's container there is nothing that a dynamically linked program could load.
func TestRouterGetsLibrariesOnlyIfLinkedDynamically(t *testing.T) {
	mounts, err := libraryMounts("/bin/sh")
	if err != nil || len(mounts) == 0 || mounts[0].Target != "/lib" || !mounts[0].ReadOnly {
		t.Errorf("a dynamic program gets %+v, %v", mounts, err)
	}
	if mounts, err := libraryMounts("helper/pause/amd64.elf"); err != nil || len(mounts) > 0 {
		t.Errorf("a static program gets %+v, %v", mounts, err)
	}
}
