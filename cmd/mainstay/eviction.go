//go:build linux

package main

import (
	"fmt"
	"maps"

	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/node/eviction"
)

// addEvictionFlags adds the flags for node-pressure eviction. The names match the kubelet's.
func addEvictionFlags(f *pflag.FlagSet, s *eviction.Settings) {
	*s = eviction.Defaults()
	f.Var(newSignalList(&s.Hard, eviction.ParseThresholds), "eviction-hard",
		"`LIST` of thresholds at which Pods are evicted, even if they can run nowhere else; "+
			"replaces the defaults, which are capped and only move Pods; \"\" disables them")
	f.Var(newSignalList(&s.Soft, eviction.ParseThresholds), "eviction-soft",
		"`LIST` of thresholds that trigger Pod eviction after a grace period, such as memory.available<1Gi")
	f.Var(newSignalList(&s.SoftGrace, eviction.ParsePeriods), "eviction-soft-grace-period",
		"`LIST` of grace periods for the soft thresholds, such as memory.available=90s")
	f.IntVar(&s.MaxPodGrace, "eviction-max-pod-grace-period", s.MaxPodGrace,
		"maximum termination grace period in `SECONDS` for soft evictions and for Pods with persistent data; "+
			"if negative, the Pod's own is used; at 0, only Pods with persistent data get theirs")
	f.DurationVar(&s.Transition, "eviction-pressure-transition-period", s.Transition,
		"time to wait before clearing a node pressure condition")
	f.IntVar(&s.ImagesHigh, "image-gc-high-threshold", s.ImagesHigh,
		"disk usage in `PERCENT` at which dead containers and unused images are removed; "+
			"at 100, they are removed only before Pods are evicted")
	f.IntVar(&s.ImagesLow, "image-gc-low-threshold", s.ImagesLow,
		"disk usage in `PERCENT` at which image garbage collection stops")
	f.DurationVar(&s.MinImageAge, "minimum-image-ttl-duration", s.MinImageAge,
		"minimum time since an image was pulled before it can be garbage collected")
}

// signalList is a flag that holds a comma-separated list. Its first use replaces the default, and later uses add to the
// list.
type signalList[M ~map[eviction.Signal]V, V any] struct {
	values  *M
	parse   func(string) (M, error)
	changed bool
}

func newSignalList[M ~map[eviction.Signal]V, V any](values *M, parse func(string) (M, error)) *signalList[M, V] {
	return &signalList[M, V]{values: values, parse: parse}
}

func (l *signalList[M, V]) String() string { return fmt.Sprint(*l.values) }
func (l *signalList[M, V]) Type() string   { return "list" }

func (l *signalList[M, V]) Set(list string) error {
	parsed, err := l.parse(list)
	if err != nil {
		return err
	}
	if !l.changed {
		*l.values = M{}
		l.changed = true
	}
	maps.Copy(*l.values, parsed)
	return nil
}
