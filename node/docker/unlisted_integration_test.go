//go:build integration

package docker

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestP13UnlistedContainerStopsBeforeItsSuccessorStarts(t *testing.T) {
	f := newFixture(t)
	dir := t.TempDir()
	db := pod("db", "sh", "-c", `trap 'sleep 1; echo saved >>/v/log; exit' USR1
echo started >>/v/log; touch /ready; sleep 600 & wait`)
	spec := &db.Spec.Containers[0]
	spec.Lifecycle = &corev1.Lifecycle{StopSignal: new(corev1.SIGUSR1)}
	source := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: dir}}
	withVolume(source, corev1.VolumeMount{})(&db.Spec, spec)
	startDB := func(attempt int) {
		check(t, f.start(t, db, attempt))
		await := []string{"sh", "-c", "until [ -e /ready ]; do sleep .05; done"}
		_, _, err := f.Probe(t.Context(), f.container(t, db).ID, await, hangGuard)
		check(t, err)
	}
	startDB(0)
	other := pod("other", "sleep", "600")
	group, err := f.cgroupOf(t.Context(), f.run(t, other).ID)
	check(t, err)

	f.host.StopEngine(t)
	f.host.StartEngine(t, "--storage-driver", "vfs")
	f.host.BusyboxImage(t, busybox)
	f = &fixture{host: f.host, Runtime: f.reopen(t)}
	check(t, f.Configure(t.Context(), runtime.Network{PodCIDR: netip.MustParsePrefix("10.244.3.0/24")}))

	startDB(1)
	if log, _ := os.ReadFile(filepath.Join(dir, "log")); string(log) != "started\nsaved\nstarted\n" {
		t.Errorf("the volume has %q", log)
	}
	if f.container(t, other).State != runtime.Running || f.listedPod(t, f.Runtime, other).Sandbox.Running {
		t.Error("P18: a Pod without a successor must keep running, and need a new sandbox")
	}
	check(t, f.RemovePod(t.Context(), other.UID))
	if len(host.CgroupProcesses(group)) > 0 || f.listedPod(t, f.Runtime, other).Pod != nil {
		t.Error("a removed Pod still runs")
	}
}
