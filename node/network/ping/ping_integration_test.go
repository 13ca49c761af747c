//go:build integration

package ping

import (
	"context"
	"maps"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestMain(m *testing.M) { testhost.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func hosts(list ...string) (all []netip.Addr) {
	for _, text := range list {
		all = append(all, netip.MustParseAddr(text))
	}
	return all
}

func open(t *testing.T) *Pinger {
	t.Helper()
	p, err := Open()
	check(t, err)
	t.Cleanup(func() { check(t, p.Close()) })
	return p
}

// run runs a command in the test's own network namespace.
func run(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

var byAddress = cmpopts.EquateComparable(netip.Addr{})

func TestPingReturnsReachableHosts(t *testing.T) {
	p := open(t)
	other := open(t)
	all := hosts("127.0.0.1", "127.0.0.2", "192.0.2.1", "::1") // there is no route to the third
	for range 2 {
		want := map[netip.Addr]bool{all[0]: true, all[1]: true, all[3]: true}
		got, err := p.Ping(t.Context(), all, 100*time.Millisecond)
		check(t, err)
		// Replies that miss a round count in the next one.
		for deadline := time.Now().Add(2 * time.Minute); len(got) < len(want) && time.Now().Before(deadline); {
			late, err := p.Ping(t.Context(), nil, 100*time.Millisecond)
			check(t, err)
			maps.Copy(got, late)
		}
		if diff := cmp.Diff(want, got, byAddress); diff != "" {
			t.Errorf("answered (-want +got):\n%s", diff)
		}
	}
	got, err := other.Ping(t.Context(), nil, 10*time.Millisecond)
	check(t, err)
	if len(got) > 0 {
		t.Errorf("a Pinger that sent nothing got answers from %v", got)
	}
}

func TestPingOmitsHostThatIgnoresEchoes(t *testing.T) {
	run(t, "sysctl", "-qw", "net.ipv4.icmp_echo_ignore_all=1")
	t.Cleanup(func() { run(t, "sysctl", "-qw", "net.ipv4.icmp_echo_ignore_all=0") })
	got, err := open(t).Ping(t.Context(), hosts("127.0.0.1"), 50*time.Millisecond)
	check(t, err)
	if len(got) > 0 {
		t.Errorf("%v answered", got)
	}
}

func TestPingStopsWithContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(10*time.Millisecond, cancel)
	p := open(t)
	done := make(chan error, 1)
	go func() {
		_, err := p.Ping(ctx, nil, time.Hour)
		done <- err
	}()
	select {
	case err := <-done:
		check(t, err)
	case <-time.After(2 * time.Minute):
		t.Error("Ping ignores its context")
	}
}
