package runtimetest

import (
	"net/netip"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestFakeConformance(t *testing.T) {
	f := NewFake("busybox")
	f.SetVolumeDir(t.TempDir())
	Run(t, Subject{
		Runtime:      f,
		Image:        "busybox",
		Timeout:      2 * time.Minute,
		PodCIDR:      netip.MustParsePrefix("10.88.0.0/24"),
		Reopen:       func() runtime.Engine { return f },
		Kill:         func(id string) { f.Kill(id, exitKilled) },
		Pause:        f.Pause,
		ChangeLimits: f.ChangeLimits,
		Remove:       f.Remove,
		KillSandbox: func(id string) {
			pods, _ := f.Pods(t.Context())
			for _, p := range pods {
				if p.Sandbox.ID == id {
					f.KillSandbox(p.Pod.UID)
				}
			}
		},
	})
}
