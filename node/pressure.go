package node

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// At minConnections the kernel starts evicting connections that are about to close.
	minConnections = 5   // percent
	everything     = 100 // percent
	// congestionLasts is how long ConntrackPressure stays true after it was last observed, because freed entries are
	// often used up again at once.
	congestionLasts = 5 * time.Minute
)

// pressure is a condition that says whether the node is running out of something. The standard Kubernetes conditions
// keep new Pods off the node.
type pressure struct {
	condition corev1.NodeConditionType
	low       string // the reason if there is pressure
	fine      string // the reason if there is none
	measured  func(runtime.Room) bool
}

var pressures = []pressure{
	{
		condition: corev1.NodeMemoryPressure,
		low:       "MemoryLow",
		fine:      "MemorySuffices",
		measured:  func(r runtime.Room) bool { return r.Memory.All > 0 },
	}, {
		condition: corev1.NodeDiskPressure,
		low:       "DiskLow",
		fine:      "DiskSuffices",
		measured:  func(r runtime.Room) bool { return r.ImageFS.Space.All > 0 },
	}, {
		condition: corev1.NodePIDPressure,
		low:       "PIDsLow",
		fine:      "PIDsSuffice",
		measured:  func(r runtime.Room) bool { return r.PIDs.All > 0 },
	}, {
		condition: conditionConntrack,
		low:       "ConntrackFull",
		fine:      "ConntrackSuffices",
		measured:  func(r runtime.Room) bool { return r.Connections.All > 0 },
	},
}

// below reports whether less than percent of a share is free.
func below(s runtime.Share, percent uint64) bool { return s.Free*everything < s.All*percent }

// strain records what the node has recently been short of.
type strain struct {
	eviction.Watch
	congested time.Time // when the kernel's table of connections was last nearly full
}

// note records a measurement.
func (s *strain) note(room runtime.Room, now time.Time) {
	s.Watch = s.After(room, now)
	if below(room.Connections, minConnections) {
		s.congested = now
	}
}

// under returns why a condition is true, or "" if it is false.
func (s strain) under(condition corev1.NodeConditionType, now time.Time) string {
	if condition == conditionConntrack && now.Sub(s.congested) < congestionLasts {
		return fmt.Sprintf("less than %d %% of the kernel's table of connections is free, "+
			"and it drops new ones when there is none: "+
			"raise the sysctl net.netfilter.nf_conntrack_max, or find who opens so many", minConnections)
	}
	if shortage, ok := s.Pressure(condition, now); ok {
		return shortage.Describe()
	}
	return ""
}

// conditions returns one condition for each pressure, without timestamps. The messages contain no measurements, so that
// a condition changes only when the pressure does.
func (s strain) conditions(room runtime.Room, now time.Time) (all []corev1.NodeCondition) {
	for _, p := range pressures {
		c := corev1.NodeCondition{Type: p.condition, Status: corev1.ConditionFalse, Reason: p.fine}
		switch why := s.under(p.condition, now); {
		case !p.measured(room):
			c.Reason = "NotMeasured"
		case why != "":
			c.Status = corev1.ConditionTrue
			c.Reason = p.low
			c.Message = why
		}
		all = append(all, c)
	}
	return all
}
