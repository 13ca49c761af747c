package eviction

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// moveDelay is how long a default threshold must be met before a Pod is moved. Most spikes are over by then.
const moveDelay = 30 * time.Second

// A disk counts as filling up when less than warnBelow is free. So that the warning does not flap, it ends only
// after the transition period, or when warnUntil is free.
var (
	warnBelow = Amount{Percent: 15, Max: 100 << 30}
	warnUntil = Amount{Percent: 17, Max: 110 << 30}
)

// Shortage is a threshold that is met.
type Shortage struct {
	Signal    Signal
	Soft      bool
	Threshold uint64    // how much must be available
	Available uint64    // how much is available; less than Threshold
	Since     time.Time // the threshold has been met continuously since then

	amount   Amount // the threshold as it was configured
	device   uint64 // device number of the disk that is low
	onImages bool   // that disk holds images and writable layers
}

// IsDefault reports whether the user has not set the threshold. Then no Pod is stopped unless it can move (P18).
func (s Shortage) IsDefault() bool { return s.amount.IsDefault }

// sameThreshold reports whether two shortages are about the same threshold and the same disk.
func (s Shortage) sameThreshold(other Shortage) bool {
	return s.Signal == other.Signal && s.Soft == other.Soft && s.device == other.device
}

// Describe returns the message for the node's condition. It contains no measurement, so it does not change while the
// shortage lasts.
func (s Shortage) Describe() string {
	if s.Threshold == s.amount.Max {
		s.amount = Amount{Number: s.Threshold}
	}
	amount := strings.NewReplacer("%", " %", "Ki", " KiB", "Mi", " MiB", "Gi", " GiB", "Ti", " TiB").
		Replace(s.amount.format(s.Signal))
	const remedy = ": remove images (docker image prune) or files, or enlarge the disk"
	return fmt.Sprintf(map[Signal]string{
		Memory:        "less than %s of memory is available",
		PIDs:          "less than %s of the process IDs are free",
		NodeFS:        "less than %s of the node filesystem (logs, emptyDir volumes) is free" + remedy,
		NodeFSInodes:  "less than %s of the inodes on the node filesystem (logs, emptyDir volumes) are free" + remedy,
		ImageFS:       "less than %s of the image filesystem is free" + remedy,
		ImageFSInodes: "less than %s of the inodes on the image filesystem are free" + remedy,
	}[s.Signal], amount)
}

// shortages returns the thresholds that are met: hard ones before soft ones, and memory first within each group.
func (s Settings) shortages(available runtime.Availability) []Shortage {
	hard, soft := thresholdsMet(s.Hard, available), thresholdsMet(s.Soft, available)
	for i := range soft {
		soft[i].Soft = true
	}
	return append(hard, soft...)
}

func thresholdsMet(thresholds Thresholds, available runtime.Availability) (all []Shortage) {
	for _, signal := range signals {
		amount := thresholds[signal]
		for _, r := range signal.readings(available) {
			if signal == Memory && amount.IsDefault {
				r.Free += available.SpareMemory
			}
			if threshold := amount.resolve(r.Total); r.Total > 0 && r.Free < threshold {
				all = append(all, Shortage{
					Signal:    signal,
					Threshold: threshold,
					Available: r.Free,
					amount:    amount,
					device:    r.device,
					onImages:  signal.OnDisk() && r.device == available.ImageFS.Device,
				})
			}
		}
	}
	return all
}

// NeedsCleanup reports whether a disk is so full that dead containers and unused images should be removed.
func (s Settings) NeedsCleanup(available runtime.Availability) bool {
	onDisk := func(shortage Shortage) bool { return shortage.Signal.OnDisk() }
	return s.imageGCEnabled() && usedPercent(available) >= float64(s.ImagesHigh) ||
		slices.ContainsFunc(s.shortages(available), onDisk)
}

// NeedsMoreImageGC reports whether a cleanup that has begun should remove another image.
func (s Settings) NeedsMoreImageGC(available runtime.Availability) bool {
	return s.imageGCEnabled() && usedPercent(available) > float64(s.ImagesLow) || s.IsImageDiskLow(available)
}

// IsImageDiskLow reports whether a threshold is met on the disk with the images.
func (s Settings) IsImageDiskLow(available runtime.Availability) bool {
	return slices.ContainsFunc(s.shortages(available), func(shortage Shortage) bool { return shortage.onImages })
}

// fillingDisks returns the disks that are filling up. Users who set thresholds have chosen when to be warned.
func (s Settings) fillingDisks(limit Amount, available runtime.Availability) []Shortage {
	if !s.Hard[NodeFS].IsDefault {
		return nil
	}
	return thresholdsMet(Thresholds{NodeFS: limit, ImageFS: limit}, available)
}

func (s Settings) imageGCEnabled() bool { return s.ImagesHigh > 0 && s.ImagesHigh < hundredPercent }

// usedPercent returns how full the image filesystem is, 0 if it was not measured.
func usedPercent(available runtime.Availability) float64 {
	space := available.ImageFS.Space
	return float64(space.Total-min(space.Free, space.Total)) * hundredPercent / float64(max(space.Total, 1))
}

// Monitor remembers what a series of measurements has shown. It is never modified, so copies may be shared.
type Monitor struct {
	Settings Settings

	at      time.Time // time of the newest measurement
	current []Shortage
	seen    map[corev1.NodeConditionType]lastShortage
}

// lastShortage is the most recent shortage for a condition. If a measurement shows several, the most urgent one is
// kept.
type lastShortage struct {
	Shortage
	at time.Time
}

// Observe returns a Monitor that includes a new measurement.
func (m Monitor) Observe(available runtime.Availability, now time.Time) Monitor {
	next := Monitor{Settings: m.Settings, at: now, current: m.Settings.shortages(available)}
	next.seen = map[corev1.NodeConditionType]lastShortage{}
	maps.Copy(next.seen, m.seen)
	for i, s := range slices.Backward(next.current) {
		next.current[i].Since = now
		if before := slices.IndexFunc(m.current, s.sameThreshold); before >= 0 {
			next.current[i].Since = m.current[before].Since
		}
		next.seen[s.Signal.Condition()] = lastShortage{Shortage: next.current[i], at: now}
	}
	if filling := m.Settings.fillingDisks(warnBelow, available); len(filling) > 0 {
		next.seen[nodestate.DiskFilling] = lastShortage{Shortage: filling[0], at: now}
	} else if len(m.Settings.fillingDisks(warnUntil, available)) == 0 {
		delete(next.seen, nodestate.DiskFilling)
	}
	return next
}

// Actionable returns the shortages that call for an eviction as of the newest measurement, the most urgent first.
func (m Monitor) Actionable() []Shortage {
	return slices.DeleteFunc(slices.Clone(m.current), func(s Shortage) bool {
		if s.IsDefault() {
			return m.at.Sub(s.Since) < moveDelay
		}
		return s.Soft && m.at.Sub(s.Since) < m.Settings.SoftGrace[s.Signal]
	})
}

// Pressure returns the shortage that makes a node condition true. ok is false if the condition is false. A soft
// threshold counts immediately, without its grace period.
func (m Monitor) Pressure(condition corev1.NodeConditionType, now time.Time) (s Shortage, ok bool) {
	last, seen := m.seen[condition]
	return last.Shortage, seen && (last.at.Equal(m.at) || now.Sub(last.at) < m.Settings.Transition)
}

// HasEnded reports whether the newest measurement shows no shortage for a condition.
func (m Monitor) HasEnded(condition corev1.NodeConditionType) bool {
	return !m.seen[condition].at.Equal(m.at)
}

// HasRoomFor reports whether the shortage is over, and would stay so if an amount were used again.
func (s Shortage) HasRoomFor(amount uint64, available runtime.Availability) bool {
	return slices.ContainsFunc(s.Signal.readings(available), func(r reading) bool {
		return r.device == s.device && r.Free >= s.Threshold+amount
	})
}
