package eviction

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Shortage is a threshold that is met.
type Shortage struct {
	Signal    Signal
	Soft      bool
	Threshold uint64    // how much must be available
	Available uint64    // less than Threshold
	Since     time.Time // from when on every measurement has met the threshold

	amount   Amount // the threshold as it was configured
	device   uint64 // of the disk that is short
	onImages bool   // that disk holds images and writable layers
}

// same reports whether two shortages are about the same threshold and the same disk.
func (s Shortage) same(other Shortage) bool {
	return s.Signal == other.Signal && s.Soft == other.Soft && s.device == other.device
}

// Describe returns the message for the node's condition. It contains no measurement, so it does not change while the
// shortage lasts.
func (s Shortage) Describe() string {
	amount := strings.NewReplacer("%", " %", "Ki", " KiB", "Mi", " MiB", "Gi", " GiB", "Ti", " TiB").
		Replace(s.amount.format(s.Signal))
	const remedy = ": remove images (docker image prune) or files, or enlarge the disk"
	return fmt.Sprintf(map[Signal]string{
		Memory:        "less than %s of memory are available",
		PIDs:          "less than %s of the process numbers are free",
		NodeFS:        "less than %s of the disk with logs or emptyDir volumes is free" + remedy,
		NodeFSInodes:  "less than %s of the inodes on the disk with logs or emptyDir volumes are free" + remedy,
		ImageFS:       "less than %s of the disk with images is free" + remedy,
		ImageFSInodes: "less than %s of the inodes on the disk with images are free" + remedy,
	}[s.Signal], amount)
}

// shortages returns the thresholds that are met: hard ones before soft ones, and memory first among each.
func (s Settings) shortages(room runtime.Room) []Shortage {
	hard, soft := met(s.Hard, room), met(s.Soft, room)
	for i := range soft {
		soft[i].Soft = true
	}
	return append(hard, soft...)
}

func met(thresholds Thresholds, room runtime.Room) (all []Shortage) {
	for _, signal := range signals {
		amount := thresholds[signal]
		for _, r := range signal.readings(room) {
			if threshold := amount.of(r.All); r.All > 0 && r.Free < threshold {
				all = append(all, Shortage{
					Signal:    signal,
					Threshold: threshold,
					Available: r.Free,
					amount:    amount,
					device:    r.device,
					onImages:  signal.OnDisk() && r.device == room.ImageFS.Device,
				})
			}
		}
	}
	return all
}

// NeedsCleanup reports whether a disk is so full that dead containers and unused images should be removed.
func (s Settings) NeedsCleanup(room runtime.Room) bool {
	onDisk := func(short Shortage) bool { return short.Signal.OnDisk() }
	return s.cleansEarly() && usedPercent(room) >= float64(s.ImagesHigh) ||
		slices.ContainsFunc(s.shortages(room), onDisk)
}

// NeedsFewerImages reports whether a cleanup that has begun should remove another image.
func (s Settings) NeedsFewerImages(room runtime.Room) bool {
	onImages := func(short Shortage) bool { return short.onImages }
	return s.cleansEarly() && usedPercent(room) > float64(s.ImagesLow) ||
		slices.ContainsFunc(s.shortages(room), onImages)
}

func (s Settings) cleansEarly() bool { return s.ImagesHigh > 0 && s.ImagesHigh < everything }

// usedPercent returns how full the disk with images is, 0 if it was not measured.
func usedPercent(room runtime.Room) float64 {
	space := room.ImageFS.Space
	return float64(space.All-min(space.Free, space.All)) * everything / float64(max(space.All, 1))
}

// Watch remembers what a series of measurements has shown. It is never modified, so copies may be shared.
type Watch struct {
	Settings Settings

	at      time.Time // of the newest measurement
	current []Shortage
	seen    map[corev1.NodeConditionType]sighting
}

// sighting is the most urgent shortage of the last measurement that showed one for a condition.
type sighting struct {
	Shortage
	at time.Time
}

// After returns the Watch that also knows a new measurement.
func (w Watch) After(room runtime.Room, now time.Time) Watch {
	next := Watch{Settings: w.Settings, at: now, current: w.Settings.shortages(room)}
	next.seen = map[corev1.NodeConditionType]sighting{}
	maps.Copy(next.seen, w.seen)
	for i, s := range slices.Backward(next.current) {
		next.current[i].Since = now
		if before := slices.IndexFunc(w.current, s.same); before >= 0 {
			next.current[i].Since = w.current[before].Since
		}
		next.seen[s.Signal.Condition()] = sighting{Shortage: next.current[i], at: now}
	}
	return next
}

// Due returns the shortages that call for an eviction as of the newest measurement, the most urgent first.
func (w Watch) Due() []Shortage {
	return slices.DeleteFunc(slices.Clone(w.current), func(s Shortage) bool {
		return s.Soft && w.at.Sub(s.Since) < w.Settings.SoftGrace[s.Signal]
	})
}

// Pressure returns the shortage that makes a node condition true. ok is false if the condition is false. A soft
// threshold counts at once, without its grace period.
func (w Watch) Pressure(condition corev1.NodeConditionType, now time.Time) (s Shortage, ok bool) {
	last, seen := w.seen[condition]
	return last.Shortage, seen && (last.at.Equal(w.at) || now.Sub(last.at) < w.Settings.Transition)
}
