package node

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const gibi = 1 << 30

// roomWith returns a host's free resources, with the given changes. By default there is just enough of everything.
func roomWith(change func(*runtime.Availability)) runtime.Availability {
	r := runtime.Availability{
		Memory: runtime.Share{Free: gibi, Total: 8 * gibi},
		ImageFS: runtime.Disk{
			Space:  runtime.Share{Free: 15 * gibi, Total: 100 * gibi},
			Inodes: runtime.Share{Free: 5, Total: 100},
		},
		PIDs:      runtime.Share{Free: 10, Total: 100},
		Conntrack: runtime.Share{Free: 5, Total: 100},
	}
	change(&r)
	return r
}

// newPressureState returns the pressure state of a node with the kubelet's thresholds that has not been measured yet.
func newPressureState() pressureState {
	return pressureState{Monitor: eviction.Monitor{Settings: kubeletSettings()}}
}

func TestPressures(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*runtime.Availability)
		want   corev1.NodeConditionType // "" for none
	}{
		"just enough":      {func(*runtime.Availability) {}, ""},
		"little memory":    {func(r *runtime.Availability) { r.Memory.Free = 100<<20 - 1 }, corev1.NodeMemoryPressure},
		"little disk":      {func(r *runtime.Availability) { r.ImageFS.Space.Free-- }, corev1.NodeDiskPressure},
		"few inodes":       {func(r *runtime.Availability) { r.ImageFS.Inodes.Free-- }, corev1.NodeDiskPressure},
		"inodes as needed": {func(r *runtime.Availability) { r.ImageFS.Inodes = runtime.Share{} }, ""},
		"few PIDs":         {func(r *runtime.Availability) { r.PIDs.Free = 9 }, corev1.NodePIDPressure},
		"few connections":  {func(r *runtime.Availability) { r.Conntrack.Free = 4 }, conditionConntrack},
	} {
		t.Run(name, func(t *testing.T) {
			info := runtime.Info{Available: roomWith(tc.change)}
			v := nodeState{NetworkReady: true, Info: info, Pressure: newPressureState()}
			v.Pressure.observe(v.Info.Available, t0)
			n := newNode(&Config{}, nil, v, t0)
			for _, p := range pressureConditions {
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

func TestPressureIsFalseIfNotMeasured(t *testing.T) {
	s := newPressureState()
	s.observe(runtime.Availability{}, t0)
	for _, c := range s.conditions(roomWith(func(*runtime.Availability) {}), t0) {
		if c.Status != corev1.ConditionFalse {
			t.Errorf("%s = %s, want False", c.Type, c.Status)
		}
	}
}

func TestPressureIsExplained(t *testing.T) {
	for name, tc := range map[string]struct {
		room    runtime.Availability
		reason  string
		message string
	}{
		"not measured": {reason: "NotMeasured"},
		"enough":       {room: roomWith(func(*runtime.Availability) {}), reason: "MemorySuffices"},
		"too little": {
			room:    roomWith(func(r *runtime.Availability) { r.Memory.Free = 1 }),
			reason:  "MemoryLow",
			message: "less than 100 MiB of memory is available",
		},
	} {
		s := newPressureState()
		s.observe(tc.room, t0)
		got := s.conditions(tc.room, t0)[0]
		if got.Type != corev1.NodeMemoryPressure || got.Reason != tc.reason || got.Message != tc.message {
			t.Errorf("%s: %+v, want %s %q", name, got, tc.reason, tc.message)
		}
	}
}

// Pods must not come and go while a disk is emptied and filled again and again.
func TestPressureLastsForTransitionPeriod(t *testing.T) {
	s := newPressureState()
	full := roomWith(func(r *runtime.Availability) { r.ImageFS.Space.Free = 1 })
	empty := roomWith(func(*runtime.Availability) {})
	s.observe(full, t0)
	s.observe(empty, t0.Add(time.Minute))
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

func TestPressureIsReportedAndCleared(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.SetAvailability(roomWith(func(*runtime.Availability) {}))
		c.advance(2 * nodeStatusInterval)
		under := func() corev1.ConditionStatus { return conditionOf(c.server.currentNode(), corev1.NodeDiskPressure) }
		if got := under(); got != corev1.ConditionFalse {
			t.Errorf("DiskPressure = %s at first", got)
		}
		c.engine.SetAvailability(roomWith(func(r *runtime.Availability) { r.ImageFS.Space.Free = 1 }))
		c.advance(2 * nodeStatusInterval)
		if got := under(); got != corev1.ConditionTrue {
			t.Errorf("DiskPressure = %s on a full disk", got)
		}
		c.engine.SetAvailability(roomWith(func(*runtime.Availability) {}))
		c.advance(eviction.Defaults().Transition + 2*nodeStatusInterval)
		if got := under(); got != corev1.ConditionFalse {
			t.Errorf("DiskPressure = %s long after", got)
		}
	})
}

// kubeletSettings returns the settings of a user who has passed the kubelet's thresholds as a flag.
func kubeletSettings() eviction.Settings {
	s := eviction.Defaults()
	for signal, amount := range s.Hard {
		s.Hard[signal] = eviction.Amount{Number: amount.Number, Percent: amount.Percent}
	}
	return s
}
