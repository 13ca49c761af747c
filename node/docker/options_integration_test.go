//go:build integration

package docker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// runWith starts a Pod's container with options, and with one hidden variable.
func (f *fixture) runWith(t *testing.T, p *corev1.Pod, options dockeropts.ContainerOptions) runtime.Container {
	t.Helper()
	c := &p.Spec.Containers[0]
	p.Annotations = map[string]string{}
	options.Annotate(p.Annotations, c.Name)
	f.started.Store(p.UID, true)
	s, err := f.EnsureSandbox(t.Context(), p)
	check(t, err)
	check(t, f.StartContainer(t.Context(), s, runtime.ContainerConfig{
		Pod:       p,
		Container: c,
		ImageID:   c.Image,
		Command:   c.Command,
		Args:      c.Args,
		Options:   options,
		HiddenEnv: []string{"PASSWORD=canary"},
		Retries:   2,
	}))
	return f.container(t, p)
}

// createUnmanaged creates a container as `docker create` does.
func (f *fixture) createUnmanaged(t *testing.T, config *container.Config) string {
	t.Helper()
	config.Image = busybox
	created, err := f.engine.API().ContainerCreate(t.Context(), config, &container.HostConfig{NetworkMode: "none"},
		nil, nil, "")
	check(t, err)
	t.Cleanup(func() { f.host.API(t, "DELETE", "/containers/"+created.ID+"?force=1", nil, nil) })
	return created.ID
}

func TestPlainContainerLooksLikeDockerRun(t *testing.T) {
	f := sharedFixture(t)
	const script = `env | grep -v ^HOSTNAME= | grep -v ^MAINSTAY_EXEC= | sort; id; umask; ls /dev; cat /proc/1/limits
grep -E '^(Cap|Seccomp|NoNewPrivs)' /proc/1/status; awk '{print $2, $3, substr($4, 1, 2)}' /proc/mounts | sort
df /dev/shm; cd /proc/sys/net/ipv4; cat ip_unprivileged_port_start ping_group_range
cat /sys/fs/cgroup/cpu.weight /sys/fs/cgroup/cpu/cpu.shares 2>/dev/null`
	id := f.createUnmanaged(t, &container.Config{Cmd: []string{"sleep", "600"}})
	check(t, f.engine.StartContainerByID(t.Context(), id))
	ours := f.runWith(t, pod("plain", "sleep", "600"), dockeropts.ContainerOptions{Plain: true})
	want := f.shell(t, runtime.Container{ID: id}, script)
	if diff := cmp.Diff(want, f.shell(t, ours, script)); diff != "" || !strings.Contains(want, "CapEff") {
		t.Errorf("-docker run +Pod:\n%s", diff)
	}
}

func TestContainerGetsItsOptions(t *testing.T) {
	f := sharedFixture(t)
	p := pod("options", "sh", "-c", "trap 'exit 7' USR1; touch /run/up; while :; do sleep 0.05; done")
	c := f.runWith(t, p, dockeropts.ContainerOptions{
		Init:        true,
		User:        "postgres",
		Groups:      []string{"44"},
		StopSignal:  "10",
		Tmpfs:       map[string]string{"/run": "size=1m,mode=1777"},
		ShmSize:     128 << 20,
		Devices:     []dockeropts.Device{{Host: "/dev/zero", Path: "/dev/nothing"}},
		Sysctls:     map[string]string{"net.ipv4.conf.eth0.src_valid_mark": "1", "kernel.msgmax": "9000"},
		Domainname:  "example.com",
		Ulimits:     map[string]dockeropts.Ulimit{"nofile": {Soft: 500, Hard: 600}},
		OOMScoreAdj: new(123),
		LogMaxSize:  5000,
	})
	got := f.shell(t, c, `until [ -e /run/up ]; do sleep 0.02; done
echo $(cat /proc/1/comm) $(id -u) $(id -G) $(head -c 3 /dev/nothing | wc -c) $(hostname -f)
awk '/open files/ {print $4, $5}' /proc/1/limits
echo $(df /run /dev/shm | awk 'NR > 1 {print $2}') $(grep -c ' /run .*noexec' /proc/mounts)
cd /proc/sys; echo $(cat net/ipv4/conf/eth0/src_valid_mark kernel/msgmax kernel/domainname ../1/oom_score_adj)`)
	const want = "docker-init 999 999 44 3 options.example.com\n500 600\n1024 131072 1\n1 9000 example.com 123\n"
	if got != want {
		t.Errorf("the container sees\n%swant\n%s", got, want)
	}
	inspected, err := f.engine.Inspect(t.Context(), c.ID)
	check(t, err)
	if size := inspected.HostConfig.LogConfig.Config["max-size"]; size != "5000" || inspected.State.Health != nil {
		t.Errorf("log size %s, health %+v", size, inspected.State.Health)
	}
	if text := fmt.Sprint(inspected.Config.Labels, inspected.Config.Env); strings.Contains(text, "canary") {
		t.Errorf("the hidden variable is in %s", text)
	}
	if again := f.listedPod(t, f.reopen(t), p).Containers[0]; again.Retries != 2 || again.Signaled ||
		!slices.Equal(again.HiddenEnv, []string{"PASSWORD=canary"}) {
		t.Errorf("a new runtime lists %+v", again)
	}
	check(t, f.StopContainer(t.Context(), c.ID, hangGuard))
	f.replayEvent(t, c, events.ActionKill)
	if c = f.awaitExit(t, p); c.ExitCode != 7 || !c.Signaled {
		t.Errorf("exit code %d, signaled %t", c.ExitCode, c.Signaled)
	}
}

// replayEvent passes a past event of a container to the runtime, because no test may follow a shared engine's events.
func (f *fixture) replayEvent(t *testing.T, c runtime.Container, action events.Action) {
	t.Helper()
	filter := f.engine.LabelFilter()
	filter.Add("container", c.ID)
	filter.Add("event", string(action))
	messages, errs := f.engine.API().Events(t.Context(), events.ListOptions{
		Filters: filter, Since: engine.Timestamp(c.Created), Until: engine.Timestamp(time.Now()),
	})
	select {
	case m := <-messages:
		if slices.Contains(followedActions, m.Action) {
			f.podLister.translateEvent(m)
		}
	case err := <-errs:
		t.Fatal(err)
	}
}

func TestDriftCorrectionAndResizingKeepOptions(t *testing.T) {
	f := sharedFixture(t)
	p := pod("option-limits", "sleep", "600")
	spec := &p.Spec.Containers[0]
	spec.Resources.Limits = resourceList("", "64Mi")
	c := f.runWith(t, p, dockeropts.ContainerOptions{
		MemorySwap: 256 << 20, MemoryReservation: 32 << 20, CPUShares: 300, CPUSet: "0", PidsLimit: 77,
	})
	expect := func(when string, drifted bool) {
		t.Helper()
		inspected, err := f.engine.Inspect(t.Context(), c.ID)
		check(t, err)
		r := inspected.HostConfig.Resources
		kept := r.CPUShares == 300 && r.CpusetCpus == "0" && *r.PidsLimit == 77 && r.MemoryReservation == 32<<20 &&
			(r.MemorySwap == 256<<20 || r.MemorySwap == -1) // -1 on kernels that do not count swap
		if got := f.container(t, p).Drifted; got != drifted || kept == drifted {
			t.Errorf("%s: drifted = %t with %+v", when, got, r)
		}
	}
	expect("at first", false)
	f.update(t, c.ID, map[string]any{"MemoryReservation": 16 << 20})
	expect("after docker update", true)
	check(t, f.RestoreLimits(t.Context(), c.ID, spec))
	expect("after the correction", false)
	spec.Resources.Limits = resourceList("", "128Mi")
	check(t, f.Resize(t.Context(), c.ID, spec))
	expect("after a resize", false)
}

func TestOptionsThatDependOnTheImage(t *testing.T) {
	f := sharedFixture(t)
	image, err := f.engine.API().ContainerCommit(t.Context(), f.createUnmanaged(t, &container.Config{
		Entrypoint:  []string{"echo", "entrypoint"},
		Cmd:         []string{"echo", "command"},
		Healthcheck: &container.HealthConfig{Test: []string{"CMD-SHELL", "exit 0"}, Interval: time.Minute},
	}), container.CommitOptions{})
	check(t, err)
	for want, options := range map[string]dockeropts.ContainerOptions{
		"entrypoint": {NoCommand: true},
		"command":    {NoEntrypoint: true, HealthCheck: &dockeropts.HealthCheck{}},
	} {
		p := pod("only-" + want)
		p.Spec.Containers[0].Image = image.ID
		f.runWith(t, p, options)
		c := f.awaitExit(t, p)
		var wantCheck *runtime.HealthCheck
		if options.HealthCheck != nil {
			wantCheck = &runtime.HealthCheck{Command: []string{"/bin/sh", "-c", "exit 0"}, Interval: time.Minute}
		}
		if got := f.logOf(t, c.ID, ""); got != want+"\n" || !cmp.Equal(c.HealthCheck, wantCheck) {
			t.Errorf("output %q, want %q; health check %+v", got, want, c.HealthCheck)
		}
	}
}
