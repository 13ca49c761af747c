package pressure

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// At minFreeConntrackPercent the kernel starts evicting connections that are about to close.
	minFreeConntrackPercent = 5 // percent
	// conntrackPressureDuration is how long ConntrackPressure stays true after it was last observed, because freed
	// entries are often used up again immediately.
	conntrackPressureDuration = 5 * time.Minute
)

const conditionConntrack = "ConntrackPressure"

// pressureCondition is a condition that says whether the node is running out of something. The standard Kubernetes
// conditions make new Pods prefer other nodes.
type pressureCondition struct {
	condition   corev1.NodeConditionType
	trueReason  string // the reason if there is pressure
	falseReason string // the reason if there is none
	measured    func(runtime.Availability) bool
}

var pressureConditions = []pressureCondition{
	{
		condition:   corev1.NodeMemoryPressure,
		trueReason:  "MemoryLow",
		falseReason: "MemorySuffices",
		measured:    func(r runtime.Availability) bool { return r.Memory.Total > 0 },
	}, {
		condition:   corev1.NodeDiskPressure,
		trueReason:  "DiskLow",
		falseReason: "DiskSuffices",
		measured:    func(r runtime.Availability) bool { return r.ImageFS.Space.Total > 0 },
	}, {
		condition:   corev1.NodePIDPressure,
		trueReason:  "PIDsLow",
		falseReason: "PIDsSuffice",
		measured:    func(r runtime.Availability) bool { return r.PIDs.Total > 0 },
	}, {
		condition:   conditionConntrack,
		trueReason:  "ConntrackFull",
		falseReason: "ConntrackSuffices",
		measured:    func(r runtime.Availability) bool { return r.Conntrack.Total > 0 },
	},
}

// pressureState records which resources have recently been low on the node.
type pressureState struct {
	eviction.Monitor
	conntrackLowAt time.Time // when the conntrack table was last nearly full
}

// observe records a measurement.
func (s *pressureState) observe(available runtime.Availability, now time.Time) {
	s.Monitor = s.Observe(available, now)
	if available.Conntrack.IsBelow(minFreeConntrackPercent) {
		s.conntrackLowAt = now
	}
}

// pressureMessage returns why a condition is true, or "" if the condition is false.
func (s pressureState) pressureMessage(condition corev1.NodeConditionType, now time.Time) string {
	if condition == conditionConntrack && now.Sub(s.conntrackLowAt) < conntrackPressureDuration {
		return fmt.Sprintf("less than %d %% of the conntrack table is free, "+
			"and the kernel drops new connections when it is full: "+
			"raise the sysctl net.netfilter.nf_conntrack_max, or find the source of the connections",
			minFreeConntrackPercent)
	}
	if shortage, ok := s.Pressure(condition, now); ok {
		return shortage.Describe()
	}
	return ""
}

// conditions returns one condition for each pressure, without timestamps. The messages contain no measurements, so that
// a condition changes only when the pressure does.
func (s pressureState) conditions(available runtime.Availability, now time.Time) (all []corev1.NodeCondition) {
	for _, p := range pressureConditions {
		c := corev1.NodeCondition{Type: p.condition, Status: corev1.ConditionFalse, Reason: p.falseReason}
		switch why := s.pressureMessage(p.condition, now); {
		case !p.measured(available):
			c.Reason = "NotMeasured"
		case why != "" && p.condition != conditionConntrack && s.HasEnded(p.condition):
			c.Status = corev1.ConditionTrue
			c.Reason = nodestate.ReasonShortageEnded
			c.Message = "the shortage has ended, and the condition clears after the transition period"
		case why != "":
			c.Status = corev1.ConditionTrue
			c.Reason = p.trueReason
			c.Message = why
		}
		all = append(all, c)
	}
	if why := s.pressureMessage(nodestate.DiskFilling, now); why != "" {
		all = append(all, corev1.NodeCondition{
			Type:    nodestate.DiskFilling,
			Status:  corev1.ConditionTrue,
			Reason:  "DiskFilling",
			Message: why,
		})
	}
	return all
}
