package eviction

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestP18DefaultThresholdsAreCapped(t *testing.T) {
	for free, want := range map[uint64]struct{ filling, pressure bool }{
		80 * gibi:  {},
		65 * gibi:  {filling: true},
		3 * gibi:   {filling: true},
		3*gibi - 1: {filling: true, pressure: true},
	} {
		disk := runtime.Disk{Space: runtime.Share{Free: free, Total: 500 * gibi}}
		m := Monitor{Settings: Defaults()}.Observe(runtime.Availability{ImageFS: disk}, t0)
		_, filling := m.Pressure(nodestate.DiskFilling, t0)
		shortage, pressure := m.Pressure(corev1.NodeDiskPressure, t0)
		if filling != want.filling || pressure != want.pressure {
			t.Errorf("%d bytes free: filling %t and pressure %t, want %+v", free, filling, pressure, want)
		}
		if pressure && !strings.HasPrefix(shortage.Describe(), "less than 3 GiB of") {
			t.Errorf("the condition says %q", shortage.Describe())
		}
	}
}

func TestSpareMemoryCountsOnlyForTheDefaultThreshold(t *testing.T) {
	available := memory(mebi)
	available.SpareMemory = gibi
	for want, s := range map[bool]Settings{false: Defaults(), true: kubeletSettings()} {
		m := Monitor{Settings: s}.Observe(available, t0)
		if _, got := m.Pressure(corev1.NodeMemoryPressure, t0); got != want {
			t.Errorf("%+v: pressure = %t", s.Hard[Memory], got)
		}
	}
}

func TestP18PodWithDataGetsItsGracePeriod(t *testing.T) {
	claim := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{}}
	pod := &corev1.Pod{Spec: corev1.PodSpec{Volumes: []corev1.Volume{{VolumeSource: claim}}}}
	for limit, want := range map[int]time.Duration{0: 30 * time.Second, 5: 5 * time.Second} {
		if got := (Settings{MaxPodGrace: limit}).gracePeriod(Shortage{}, pod); got != want {
			t.Errorf("limit %d: grace period %s, want %s", limit, got, want)
		}
	}
}

func TestEarlyWarningEndsOnceTheDiskHasAmpleRoom(t *testing.T) {
	m := Monitor{Settings: Defaults()}
	for i, free := range []uint64{14, 16, 17} {
		disk := runtime.Disk{Space: runtime.Share{Free: free * gibi, Total: 100 * gibi}}
		now := t0.Add(time.Duration(i) * time.Second)
		m = m.Observe(runtime.Availability{ImageFS: disk}, now)
		if _, warns := m.Pressure(nodestate.DiskFilling, now); warns != (free < 17) {
			t.Errorf("%d %% free: warning %t", free, warns)
		}
	}
}
