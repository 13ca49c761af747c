//go:build integration

package docker

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// update changes a container as `docker update` does.
func (f *fixture) update(t *testing.T, id string, change map[string]any) {
	t.Helper()
	f.host.API(t, "POST", "/containers/"+id+"/update", change, nil)
}

// activeLimits returns the limits that the kernel applies.
func (f *fixture) activeLimits(t *testing.T, c runtime.Container) string {
	t.Helper()
	code, out, err := f.Exec(t.Context(), c.ID, []string{"sh", "-c", `cd /sys/fs/cgroup
if [ -e cgroup.controllers ]; then cat memory.max memory.swap.max cpu.max cpu.weight pids.max
else cat memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us cpu/cpu.shares pids/pids.max; fi`})
	check(t, err)
	if code != 0 {
		t.Fatal(string(out))
	}
	return unlimitedMemory.ReplaceAllString(string(out), "max")
}

// unlimitedMemory matches amounts of memory that no machine has: the kernel's value for no limit depends on its
// version.
var unlimitedMemory = regexp.MustCompile(`\d{19}`)

func TestLimitDriftIsCorrected(t *testing.T) {
	f := sharedFixture(t)
	limited := pod("limited", "sleep", "600")
	limited.Spec.Containers[0].Resources.Limits = resourceList("500m", "64Mi")
	for _, p := range []*corev1.Pod{limited, pod("free", "sleep", "600")} {
		was := f.run(t, p)
		want := f.activeLimits(t, was)
		for _, change := range []map[string]any{
			{"Memory": 32 << 20, "MemorySwap": 32 << 20},
			{"Memory": 128 << 20, "MemorySwap": 256 << 20},
			{"CpuQuota": 5000},
			{"CpuPeriod": 50000},
			{"CpuShares": 7},
			{"PidsLimit": 9},
			{"PidsLimit": -1},
			{"RestartPolicy": map[string]any{"Name": "always"}},
		} {
			t.Run(fmt.Sprint(p.Name, change), func(t *testing.T) {
				f.update(t, was.ID, change)
				if !f.container(t, p).Drifted {
					t.Error("the change is not noticed")
				}
				check(t, f.RestoreLimits(t.Context(), was.ID, &p.Spec.Containers[0]))
				if now := f.container(t, p); now.Drifted || now.ID != was.ID || !now.Started.Equal(was.Started) {
					t.Errorf("the container is %+v, was %+v", now, was)
				}
				if got := f.activeLimits(t, was); got != want {
					t.Errorf("active limits are\n%s, want\n%s", got, want)
				}
			})
		}
	}
}

func TestRestoredLimitsAreListedBeforeTheirEventArrives(t *testing.T) {
	f := newFixture(t) // not the shared one, whose tests expect that nothing is cached
	p := pod("late-event", "sleep", "600")
	id := f.run(t, p).ID
	f.update(t, id, map[string]any{"CpuShares": 7})
	defer f.engine.Cache.FollowEvents()() // inspections are now cached, but no event arrives
	if !f.container(t, p).Drifted {
		t.Fatal("the change is not noticed")
	}
	check(t, f.RestoreLimits(t.Context(), id, &p.Spec.Containers[0]))
	if f.container(t, p).Drifted {
		t.Error("the list still has the changed limits")
	}
}

func TestP18EarlierContainerGetsDockersWeightAndScore(t *testing.T) {
	f := sharedFixture(t)
	p := pod("starved", "sleep", "600")
	f.started.Store(p.UID, true)
	s, err := f.EnsureSandbox(t.Context(), p)
	check(t, err)
	spec := &p.Spec.Containers[0]
	cfg := runtime.ContainerConfig{Pod: p, Container: spec, Command: spec.Command}
	config, hostConfig, err := f.containerConfig(s, cfg, containerMounts{})
	check(t, err)
	hostConfig.CPUShares, hostConfig.OomScoreAdj = 2, 1000
	id, _, err := f.engine.Create(t.Context(), engine.ContainerName(p, spec.Name, 0), config, hostConfig)
	check(t, err)
	check(t, f.engine.StartContainerByID(t.Context(), id))
	if !f.container(t, p).Drifted {
		t.Error("the agent would not correct the weight")
	}
	check(t, f.RestoreLimits(t.Context(), id, spec))
	after, err := f.engine.Inspect(t.Context(), id)
	check(t, err)
	if r := after.HostConfig; r.CPUShares != engine.EngineShares || r.Memory != 0 {
		t.Errorf("the weight is %d, and the memory limit %d", r.CPUShares, r.Memory)
	}
	_, score, err := f.Exec(t.Context(), id, []string{"cat", "/proc/1/oom_score_adj"})
	if err != nil || string(score) != "0\n" {
		t.Errorf("OOM score = %q, %v", score, err)
	}
}

// cpuWeight returns the weight that the kernel gives a running container.
func (f *fixture) cpuWeight(t *testing.T, id string) string {
	t.Helper()
	f.engine.Cache.Invalidate(id)
	_, err := f.Pods(t.Context()) // corrects weights
	check(t, err)
	weight, err := os.ReadFile(filepath.Join("/sys/fs/cgroup/cpu", f.host.Name, id, "cpu.shares"))
	if err != nil {
		weight, err = os.ReadFile(filepath.Join("/sys/fs/cgroup", f.host.Name, id, "cpu.weight"))
	}
	check(t, err)
	return strings.TrimSpace(string(weight))
}

func isDefaultWeight(weight string) bool { return weight == "1024" || weight == "100" }

func TestSandboxAndSmallRequestHaveDockersWeight(t *testing.T) {
	f := sharedFixture(t)
	p := pod("modest", "sleep", "600")
	p.Spec.Containers[0].Resources.Requests = resourceList("20m", "")
	c := f.run(t, p)
	s, err := f.EnsureSandbox(t.Context(), p)
	check(t, err)
	for name, id := range map[string]string{"sandbox": s.ID, "container": c.ID} {
		inspected, err := f.engine.Inspect(t.Context(), id)
		check(t, err)
		if weight := f.cpuWeight(t, id); inspected.HostConfig.CPUShares != 0 || !isDefaultWeight(weight) {
			t.Errorf("the %s has %d shares, and the weight %s", name, inspected.HostConfig.CPUShares, weight)
		}
	}
}

func TestP17EarlierSandboxGetsDockersWeightWithoutARestart(t *testing.T) {
	f := newFixture(t) // on the shared one, another test's list would race with the update
	p := pod("earlier-sandbox", "sleep", "600")
	f.run(t, p)
	before, err := f.EnsureSandbox(t.Context(), p)
	check(t, err)
	f.update(t, before.ID, map[string]any{"CpuShares": 2})
	if weight := f.cpuWeight(t, before.ID); !isDefaultWeight(weight) {
		t.Errorf("the weight is %s", weight)
	}
	after, err := f.EnsureSandbox(t.Context(), p)
	if err != nil || after.PID != before.PID {
		t.Errorf("the sandbox is %+v, %v; was %+v", after, err, before)
	}
}
