package node

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const gibi = 1 << 30

// roomy returns a host's room, changed as given. By default there is just enough of everything.
func roomy(change func(*runtime.Room)) runtime.Room {
	r := runtime.Room{
		Memory: runtime.Share{Free: gibi, All: 8 * gibi},
		ImageFS: runtime.Disk{
			Space:  runtime.Share{Free: 15 * gibi, All: 100 * gibi},
			Inodes: runtime.Share{Free: 5, All: 100},
		},
		PIDs:        runtime.Share{Free: 10, All: 100},
		Connections: runtime.Share{Free: 5, All: 100},
	}
	change(&r)
	return r
}

// watching returns the strain of a node with the default thresholds that has not been measured yet.
func watching() strain { return strain{Watch: eviction.Watch{Settings: eviction.Defaults()}} }

func TestPressures(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*runtime.Room)
		want   corev1.NodeConditionType // "" for none
	}{
		"just enough":      {func(*runtime.Room) {}, ""},
		"little memory":    {func(r *runtime.Room) { r.Memory.Free = 100<<20 - 1 }, corev1.NodeMemoryPressure},
		"little disk":      {func(r *runtime.Room) { r.ImageFS.Space.Free-- }, corev1.NodeDiskPressure},
		"few inodes":       {func(r *runtime.Room) { r.ImageFS.Inodes.Free-- }, corev1.NodeDiskPressure},
		"inodes as needed": {func(r *runtime.Room) { r.ImageFS.Inodes = runtime.Share{} }, ""},
		"few PIDs":         {func(r *runtime.Room) { r.PIDs.Free = 9 }, corev1.NodePIDPressure},
		"few connections":  {func(r *runtime.Room) { r.Connections.Free = 4 }, conditionConntrack},
	} {
		t.Run(name, func(t *testing.T) {
			v := vitals{Networked: true, Info: runtime.Info{Room: roomy(tc.change)}, Strain: watching()}
			v.Strain.note(v.Info.Room, t0)
			n := newNode(&Config{}, nil, v, t0)
			for _, p := range pressures {
				want := corev1.ConditionFalse
				if p.condition == tc.want {
					want = corev1.ConditionTrue
				}
				if got := conditionOf(n, p.condition); got != want {
					t.Errorf("%s = %s, want %s", p.condition, got, want)
				}
			}
			if got := conditionOf(n, corev1.NodeReady); got != corev1.ConditionTrue {
				t.Errorf("Ready = %s under pressure, want True", got)
			}
		})
	}
}

func TestWhatWasNotMeasuredIsNoPressure(t *testing.T) {
	s := watching()
	s.note(runtime.Room{}, t0)
	for _, c := range s.conditions(roomy(func(*runtime.Room) {}), t0) {
		if c.Status != corev1.ConditionFalse {
			t.Errorf("%s = %s, want False", c.Type, c.Status)
		}
	}
}

func TestPressureIsExplained(t *testing.T) {
	for name, tc := range map[string]struct {
		room    runtime.Room
		reason  string
		message string
	}{
		"not measured": {reason: "NotMeasured"},
		"enough":       {room: roomy(func(*runtime.Room) {}), reason: "MemorySuffices"},
		"too little": {
			room:    roomy(func(r *runtime.Room) { r.Memory.Free = 1 }),
			reason:  "MemoryLow",
			message: "less than 100 MiB of memory are available",
		},
	} {
		s := watching()
		s.note(tc.room, t0)
		got := s.conditions(tc.room, t0)[0]
		if got.Type != corev1.NodeMemoryPressure || got.Reason != tc.reason || got.Message != tc.message {
			t.Errorf("%s: %+v, want %s %q", name, got, tc.reason, tc.message)
		}
	}
}

// Pods must not come and go while a disk is emptied and filled again and again.
func TestPressureLastsAWhile(t *testing.T) {
	s := watching()
	full := roomy(func(r *runtime.Room) { r.ImageFS.Space.Free = 1 })
	empty := roomy(func(*runtime.Room) {})
	s.note(full, t0)
	s.note(empty, t0.Add(time.Minute))
	for after, want := range map[time.Duration]corev1.ConditionStatus{
		time.Minute:                        "True",
		eviction.Defaults().Transition - 1: "True",
		eviction.Defaults().Transition:     "False",
	} {
		if got := s.conditions(empty, t0.Add(after))[1].Status; got != want {
			t.Errorf("after %v: %s, want %s", after, got, want)
		}
	}
}

func TestTheAgentReportsPressureAndItsEnd(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetRoom(roomy(func(*runtime.Room) {}))
		c.after(2 * nodeEvery)
		under := func() corev1.ConditionStatus { return conditionOf(c.server.nodeNow(), corev1.NodeDiskPressure) }
		if got := under(); got != corev1.ConditionFalse {
			t.Errorf("DiskPressure = %s at first", got)
		}
		c.engine.SetRoom(roomy(func(r *runtime.Room) { r.ImageFS.Space.Free = 1 }))
		c.after(2 * nodeEvery)
		if got := under(); got != corev1.ConditionTrue {
			t.Errorf("DiskPressure = %s on a full disk", got)
		}
		c.engine.SetRoom(roomy(func(*runtime.Room) {}))
		c.after(eviction.Defaults().Transition + 2*nodeEvery)
		if got := under(); got != corev1.ConditionFalse {
			t.Errorf("DiskPressure = %s long after", got)
		}
	})
}
