package host

import (
	"os"
	"strings"
	"testing"
)

func TestOpenNetNSRejectsForeignNamespace(t *testing.T) {
	group, err := os.ReadFile("/proc/self/cgroup")
	check(t, err)
	for name, tc := range map[string]struct{ id, want string }{
		"another process":           {"4f5e6d7c8b9a", "no longer belongs to container 4f5e6d7c8b9a"},
		"one in the host's network": {strings.TrimSpace(string(group)), "the host's namespace"},
	} {
		ns, err := OpenNetNS(tc.id, os.Getpid())
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want an error with %q", name, err, tc.want)
			ns.Close()
		}
	}
}

func TestReopenNetNSChecksOnlyAnUnknownNamespace(t *testing.T) {
	const id = "4f5e6d7c8b9a" // this process is in no such container, so the checks fail
	for path, wantChecks := range map[string]bool{"/proc/self/ns/net": false, "/proc/self/ns/pid": true} {
		checked, err := os.Stat(path)
		check(t, err)
		ns, _, err := ReopenNetNS(id, os.Getpid(), checked)
		if wantChecks != (err != nil) {
			t.Errorf("after %s was checked: error %v, want one: %v", path, err, wantChecks)
		}
		ns.Close()
	}
}
