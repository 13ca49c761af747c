package main

import (
	"fmt"
	"maps"

	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/node/eviction"
)

// addEvictionFlags adds the flags that say what a node does when it runs short of something. They have the kubelet's
// names.
func addEvictionFlags(f *pflag.FlagSet, s *eviction.Settings) {
	*s = eviction.Defaults()
	f.Var(newSignalList(&s.Hard, eviction.ParseThresholds), "eviction-hard",
		"evict Pods at once when less than this is available; replaces the whole default `LIST`, \"\" turns it off")
	f.Var(newSignalList(&s.Soft, eviction.ParseThresholds), "eviction-soft",
		"`LIST` like that of --eviction-hard, for thresholds that must be met for a grace period")
	f.Var(newSignalList(&s.SoftGrace, eviction.ParsePeriods), "eviction-soft-grace-period",
		"`LIST` with the grace period of each soft threshold, such as memory.available=90s")
	f.IntVar(&s.MaxPodGrace, "eviction-max-pod-grace-period", s.MaxPodGrace,
		"most `SECONDS` that a Pod gets to stop when a soft threshold is met; negative: its own grace period")
	f.DurationVar(&s.Transition, "eviction-pressure-transition-period", s.Transition,
		"how long the node keeps a pressure condition after the shortage has ended")
	f.IntVar(&s.ImagesHigh, "image-gc-high-threshold", s.ImagesHigh,
		"remove dead containers and unused images when this `PERCENT` of the disk is used; 100: only before evicting")
	f.IntVar(&s.ImagesLow, "image-gc-low-threshold", s.ImagesLow,
		"stop removing images when only this `PERCENT` of the disk is used")
	f.DurationVar(&s.MinImageAge, "minimum-image-ttl-duration", s.MinImageAge,
		"never remove an image that was pulled less than this long ago")
}

// bySignal is a map with a value for each of some signals.
type bySignal[V any] interface {
	~map[eviction.Signal]V
	fmt.Stringer
}

// signalList is a flag that holds a comma-separated list. Its first use replaces the default, and later ones add to it.
type signalList[M bySignal[V], V any] struct {
	values *M
	parse  func(string) (M, error)
	given  bool
}

func newSignalList[M bySignal[V], V any](values *M, parse func(string) (M, error)) *signalList[M, V] {
	return &signalList[M, V]{values: values, parse: parse}
}

func (l *signalList[M, V]) String() string { return (*l.values).String() }
func (l *signalList[M, V]) Type() string   { return "list" }

func (l *signalList[M, V]) Set(list string) error {
	parsed, err := l.parse(list)
	if err != nil {
		return err
	}
	if !l.given {
		*l.values = M{}
		l.given = true
	}
	maps.Copy(*l.values, parsed)
	return nil
}
