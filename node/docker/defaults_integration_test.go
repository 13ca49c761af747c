//go:build integration

package docker

import (
	"testing"

	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/host"
)

func TestContainersGetLimitsAndGracePeriod(t *testing.T) {
	f := newFixture(t)
	f.containerManager.defaults.limits = host.ProcessLimits{PIDs: 5000, OpenFiles: 2000}
	p := pod("db", "sleep", "600")
	p.Spec.TerminationGracePeriodSeconds = ptr.To[int64](120)
	c := f.run(t, p)
	_, out, err := f.Exec(t.Context(), c.ID, []string{"sh", "-c",
		"ulimit -n; cat /sys/fs/cgroup/pids.max /sys/fs/cgroup/pids/pids.max 2>/dev/null"})
	check(t, err)
	if string(out) != "2000\n5000\n" || c.Drifted {
		t.Errorf("open files and processes = %q, altered = %t", out, c.Drifted)
	}
	inspected, err := f.engine.Inspect(t.Context(), c.ID)
	check(t, err)
	if got := ptr.Deref(inspected.Config.StopTimeout, 0); got != 120 {
		t.Errorf("the engine's stop timeout = %d s, want 120", got)
	}
}
