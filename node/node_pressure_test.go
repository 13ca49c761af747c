package node

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/pressure"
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

// nodeWithPressure returns the Node of an agent with the kubelet's thresholds, as after each measurement.
func nodeWithPressure() (measure func(runtime.Availability) *corev1.Node) {
	all := hooks{pressure.New(&hook.Node{}, nil, kubeletSettings(), pressure.Reclaim{}).Feature()}
	return func(available runtime.Availability) *corev1.Node {
		all.measured(available)
		return newNode(&Config{}, nil, nodeState{NetworkReady: true}, all, time.Now())
	}
}

var pressures = []corev1.NodeConditionType{"MemoryPressure", "DiskPressure", "PIDPressure", "ConntrackPressure"}

func TestPressureIsFalseIfNotMeasured(t *testing.T) {
	measure := nodeWithPressure()
	measure(runtime.Availability{})
	n := measure(roomWith(func(*runtime.Availability) {}))
	for _, condition := range pressures {
		if got := conditionOf(n, condition); got != corev1.ConditionFalse {
			t.Errorf("%s = %s, want False", condition, got)
		}
	}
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
		"few connections":  {func(r *runtime.Availability) { r.Conntrack.Free = 4 }, "ConntrackPressure"},
	} {
		t.Run(name, func(t *testing.T) {
			n := nodeWithPressure()(roomWith(tc.change))
			for _, condition := range pressures {
				want := corev1.ConditionFalse
				if condition == tc.want {
					want = corev1.ConditionTrue
				}
				if got := conditionOf(n, condition); got != want {
					t.Errorf("%s = %s, want %s", condition, got, want)
				}
			}
			if got := conditionOf(n, corev1.NodeReady); got != corev1.ConditionTrue {
				t.Errorf("Ready = %s under pressure, want True", got)
			}
		})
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
		all := nodeWithPressure()(tc.room).Status.Conditions
		got := all[slices.IndexFunc(all, func(c corev1.NodeCondition) bool { return c.Type == "MemoryPressure" })]
		if got.Reason != tc.reason || got.Message != tc.message {
			t.Errorf("%s: %+v, want %s %q", name, got, tc.reason, tc.message)
		}
	}
}

// Pods must not come and go while a disk is emptied and filled again and again.
func TestPressureLastsForTransitionPeriod(t *testing.T) {
	full := roomWith(func(r *runtime.Availability) { r.ImageFS.Space.Free = 1 })
	empty := roomWith(func(*runtime.Availability) {})
	for after, want := range map[time.Duration]corev1.ConditionStatus{
		time.Minute:                        "True",
		eviction.Defaults().Transition - 1: "True",
		eviction.Defaults().Transition:     "False",
	} {
		synctest.Test(t, func(t *testing.T) {
			measure := nodeWithPressure()
			measure(full)
			time.Sleep(after)
			if got := conditionOf(measure(empty), corev1.NodeDiskPressure); got != want {
				t.Errorf("after %v: %s, want %s", after, got, want)
			}
		})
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
