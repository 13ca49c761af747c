// Package eviction decides when a node is low on memory, disk space or process IDs, and which Pod to evict. It
// follows the kubelet, but never chooses a Pod whose eviction would not help. At a default threshold, a Pod is only
// moved to another node. Everything here is pure: package pressure acts. Start at Monitor and ChoosePod.
package eviction

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const hundredPercent = 100 // percent

// Settings are a node's thresholds. With the zero value, no Pod is evicted and nothing is cleaned up.
type Settings struct {
	Hard      Thresholds
	Soft      Thresholds
	SoftGrace Periods // how long a soft threshold must be met before a Pod is evicted
	// MaxPodGrace limits the grace period of a Pod that is evicted for a soft threshold, in seconds. If MaxPodGrace is
	// negative, the Pod's own grace period applies.
	MaxPodGrace int
	// Transition is how long a condition stays true after the shortage has ended.
	Transition time.Duration
	// Image garbage collection starts when the image disk is ImagesHigh percent full, and stops at ImagesLow. If
	// ImagesHigh is 0 or 100, it starts only when a threshold for eviction is met.
	ImagesHigh, ImagesLow int
	MinImageAge           time.Duration // images that were pulled more recently are kept
}

// Defaults returns the kubelet's defaults, and one for process IDs. The percentages are capped, because a large disk
// that is 85 % full has plenty of room.
func Defaults() Settings {
	return Settings{
		Hard: Thresholds{
			Memory:        {Number: 100 << 20, IsDefault: true},
			NodeFS:        {Percent: 10, Max: 2 << 30, IsDefault: true},
			NodeFSInodes:  {Percent: 5, Max: 100_000, IsDefault: true},
			ImageFS:       {Percent: 15, Max: 3 << 30, IsDefault: true},
			ImageFSInodes: {Percent: 5, Max: 100_000, IsDefault: true},
			PIDs:          {Percent: 10, Max: 4000, IsDefault: true},
		},
		Transition:  5 * time.Minute,
		ImagesHigh:  85,
		ImagesLow:   80,
		MinImageAge: 2 * time.Minute,
	}
}

// Validate returns an error for each setting that is out of range or contradicts another. The errors name the flags.
func (s Settings) Validate() error {
	var errs []error
	fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	for _, signal := range signals {
		_, soft := s.Soft[signal]
		switch _, period := s.SoftGrace[signal]; {
		case soft && !period:
			fail("--eviction-soft for %s needs a grace period: add --eviction-soft-grace-period %[1]s=90s", signal)
		case period && !soft:
			fail("--eviction-soft-grace-period names %s, but --eviction-soft has no threshold for it", signal)
		}
	}
	if s.Transition < 0 {
		fail("--eviction-pressure-transition-period must not be negative (got %s)", s.Transition)
	}
	if s.MinImageAge < 0 {
		fail("--minimum-image-ttl-duration must not be negative (got %s)", s.MinImageAge)
	}
	switch {
	case s.ImagesHigh < 1 || s.ImagesHigh > hundredPercent:
		fail("--image-gc-high-threshold must be a percentage from 1 to 100 (got %d)", s.ImagesHigh)
	case s.ImagesLow < 0 || s.ImagesLow >= s.ImagesHigh:
		fail("--image-gc-low-threshold must be at least 0 and less than --image-gc-high-threshold, which is %d "+
			"(got %d)", s.ImagesHigh, s.ImagesLow)
	}
	return errors.Join(errs...)
}

// DiskReserve returns how many bytes and inodes must stay free on a disk, so that no threshold for a disk is met.
func (s Settings) DiskReserve(disk runtime.Disk) (space, inodes uint64) {
	for _, t := range []Thresholds{s.Hard, s.Soft} {
		space = max(space, t[NodeFS].resolve(disk.Space.Total), t[ImageFS].resolve(disk.Space.Total))
		inodes = max(inodes, t[NodeFSInodes].resolve(disk.Inodes.Total), t[ImageFSInodes].resolve(disk.Inodes.Total))
	}
	return space, inodes
}

// Amount is a number of bytes, inodes or process IDs, or a percentage of the total.
type Amount struct {
	Number    uint64
	Percent   float64
	Max       uint64 // caps the percentage, unless it is 0
	IsDefault bool   // the user has not set it
}

// resolve returns the amount as a number, given the total.
func (a Amount) resolve(total uint64) uint64 {
	number := a.Number + uint64(float64(total)*a.Percent/hundredPercent)
	return min(number, cmp.Or(a.Max, number))
}

// format returns the amount as it is written in a flag.
func (a Amount) format(signal Signal) string {
	if a.Number > 0 {
		return signal.quantity(a.Number)
	}
	return strconv.FormatFloat(a.Percent, 'f', -1, 64) + "%"
}

func parseAmount(text string) (Amount, error) {
	if digits, ok := strings.CutSuffix(text, "%"); ok {
		percent, err := strconv.ParseFloat(digits, 64)
		if valid := err == nil && percent >= 0 && percent < hundredPercent; !valid {
			return Amount{}, fmt.Errorf("%q must be a percentage of at least 0%% and less than 100%%", text)
		}
		return Amount{Percent: percent}, nil
	}
	quantity, err := podspec.ParseQuantity(text)
	if errors.Is(err, podspec.ErrQuantityRange) {
		return Amount{}, fmt.Errorf("%q: %w", display.Shorten(text), err)
	}
	number := quantity.Value()
	if err != nil || number < 0 || quantity.CmpInt64(number) != 0 { // a fraction is a typo, such as 500m for 500Mi
		return Amount{}, fmt.Errorf("%q must be a whole quantity such as 500Mi, or a percentage such as 10%%", text)
	}
	return Amount{Number: uint64(number)}, nil
}

// Thresholds says for each signal how much must stay available.
type Thresholds map[Signal]Amount

// ParseThresholds parses a list such as "memory.available<100Mi,nodefs.available<10%". It may be empty.
func ParseThresholds(list string) (Thresholds, error) {
	return parseList(list, "<", "memory.available<500Mi", parseAmount)
}

// String returns the list in the form that ParseThresholds accepts.
func (t Thresholds) String() string {
	return formatList(t, func(s Signal, a Amount) string { return "<" + a.format(s) })
}

// Periods holds a duration for each signal.
type Periods map[Signal]time.Duration

// ParsePeriods parses a list such as "memory.available=90s,nodefs.available=5m". It may be empty.
func ParsePeriods(list string) (Periods, error) {
	return parseList(list, "=", "memory.available=90s", func(text string) (time.Duration, error) {
		period, err := time.ParseDuration(text)
		if err != nil || period < 0 {
			return 0, fmt.Errorf("%q must be a duration such as 90s or 5m", text)
		}
		return period, nil
	})
}

// String returns the list in the form that ParsePeriods accepts.
func (p Periods) String() string {
	return formatList(p, func(_ Signal, d time.Duration) string { return "=" + d.String() })
}

// parseList parses comma-separated items, each made of a signal, the separator and a value.
func parseList[V any](list, separator, example string, parse func(string) (V, error)) (map[Signal]V, error) {
	values := map[Signal]V{}
	for item := range strings.SplitSeq(list, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		name, text, ok := strings.Cut(item, separator)
		if !ok {
			return nil, fmt.Errorf("%q must have the form %s", item, example)
		}
		signal := Signal(strings.TrimSpace(name))
		if !slices.Contains(signals, signal) {
			return nil, fmt.Errorf("unknown signal %q: use one of %v", signal, signals)
		}
		if _, repeated := values[signal]; repeated {
			return nil, fmt.Errorf("%s is specified more than once", signal)
		}
		value, err := parse(strings.TrimSpace(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", signal, err)
		}
		values[signal] = value
	}
	return values, nil
}

func formatList[V any](values map[Signal]V, format func(Signal, V) string) string {
	var items []string
	for _, signal := range slices.Sorted(maps.Keys(values)) {
		items = append(items, string(signal)+format(signal, values[signal]))
	}
	return strings.Join(items, ",")
}
