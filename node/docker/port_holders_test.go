package docker

import (
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
)

func TestP12PortHolderIsRememberedOverRestartAndReboot(t *testing.T) {
	sshd := hostport.Users{{Address: netip.IPv4Unspecified(), Port: "22/TCP", Name: "sshd"}}
	path := filepath.Join(t.TempDir(), "holders")
	holders, now := &portHolders{path: path}, time.Now()
	expect := func(when string, after time.Duration, current, want hostport.Users) {
		t.Helper()
		now = now.Add(after)
		if err := holders.record(current, now); err != nil {
			t.Fatal(err)
		}
		if got := holders.list(); !slices.Equal(got, want) {
			t.Errorf("%s: holders = %v, want %v", when, got, want)
		}
	}
	expect("it listens", 0, sshd, sshd)
	expect("it restarts", hostport.GracePeriod-time.Second, nil, sshd)
	holders = &portHolders{path: path}
	expect("after a reboot", time.Hour, nil, sshd)
	expect("it is gone", hostport.GracePeriod, nil, nil)
	holders = &portHolders{path: path}
	expect("after another reboot", time.Hour, nil, nil)
}
