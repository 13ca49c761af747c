package node

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Thresholds for node pressure. Memory, disk and inodes use the kubelet's defaults; it has none for the others.
const (
	minMemory = 100 << 20 // bytes
	minDisk   = 15        // percent of the disk that holds images
	minInodes = 5         // percent
	minPIDs   = 10        // percent
	// At minConnections the kernel starts evicting connections that are about to close.
	minConnections = 5   // percent
	everything     = 100 // percent
	// pressureLasts is how long a pressure condition stays true after it was last observed, because freed resources are
	// often used up again at once.
	pressureLasts = 5 * time.Minute
)

// pressure is a condition that says whether the node is running out of something. The standard Kubernetes conditions
// keep new Pods off the node.
type pressure struct {
	condition corev1.NodeConditionType
	low       string // the reason if there is pressure
	fine      string // the reason if there is none
	message   string // if there is pressure
	measured  func(runtime.Room) bool
	under     func(runtime.Room) bool
}

var pressures = []pressure{
	{
		condition: corev1.NodeMemoryPressure,
		low:       "MemoryLow",
		fine:      "MemorySuffices",
		message:   "less than 100 MiB of memory are available",
		measured:  func(r runtime.Room) bool { return r.Memory.All > 0 },
		under:     func(r runtime.Room) bool { return r.Memory.Free < minMemory },
	}, {
		condition: corev1.NodeDiskPressure,
		low:       "DiskLow",
		fine:      "DiskSuffices",
		message: fmt.Sprintf("less than %d %% of the engine's disk, or of that with its images, "+
			"or %d %% of the inodes there are free: "+
			"remove images (docker image prune) or files, or enlarge it", minDisk, minInodes),
		measured: func(r runtime.Room) bool { return r.Disk.All > 0 },
		under:    func(r runtime.Room) bool { return below(r.Disk, minDisk) || below(r.Inodes, minInodes) },
	}, {
		condition: corev1.NodePIDPressure,
		low:       "PIDsLow",
		fine:      "PIDsSuffice",
		message:   fmt.Sprintf("less than %d %% of the process numbers are free", minPIDs),
		measured:  func(r runtime.Room) bool { return r.PIDs.All > 0 },
		under:     func(r runtime.Room) bool { return below(r.PIDs, minPIDs) },
	}, {
		condition: conditionConntrack,
		low:       "ConntrackFull",
		fine:      "ConntrackSuffices",
		message: fmt.Sprintf("less than %d %% of the kernel's table of connections is free, "+
			"and it drops new ones when there is none: "+
			"raise the sysctl net.netfilter.nf_conntrack_max, or find who opens so many", minConnections),
		measured: func(r runtime.Room) bool { return r.Connections.All > 0 },
		under:    func(r runtime.Room) bool { return below(r.Connections, minConnections) },
	},
}

// below reports whether less than percent of a share is free.
func below(s runtime.Share, percent uint64) bool { return s.Free*everything < s.All*percent }

// strain records when each kind of pressure was last observed.
type strain map[corev1.NodeConditionType]time.Time

// note records the kinds of pressure that room shows now.
func (s strain) note(room runtime.Room, now time.Time) {
	for _, p := range pressures {
		if p.measured(room) && p.under(room) {
			s[p.condition] = now
		}
	}
}

// conditions returns one condition for each pressure, without timestamps. The messages contain no measurements, so that
// a condition changes only when the pressure does.
func (s strain) conditions(room runtime.Room, now time.Time) (all []corev1.NodeCondition) {
	for _, p := range pressures {
		c := corev1.NodeCondition{Type: p.condition, Status: corev1.ConditionFalse, Reason: p.fine}
		switch {
		case !p.measured(room):
			c.Reason = "NotMeasured"
		case now.Sub(s[p.condition]) < pressureLasts:
			c.Status = corev1.ConditionTrue
			c.Reason = p.low
			c.Message = p.message
		}
		all = append(all, c)
	}
	return all
}
