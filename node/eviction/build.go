package eviction

import "github.com/mainstay-cluster/mainstay/node/runtime"

const (
	// buildMargin is how much memory must stay available above the thresholds during a build, so that the build gives
	// way before a Pod has to.
	buildMargin = 50 << 20
	// minBuildMemory is enough for a shell and a package manager.
	minBuildMemory = 128 << 20
)

// BuildShortage returns why a build must not start or go on. ok is false if the node has room for it.
func (s Settings) BuildShortage(available runtime.Availability) (shortage Shortage, ok bool) {
	available.Memory.Free -= min(available.Memory.Free, buildMargin)
	all := s.shortages(available)
	if len(all) == 0 {
		return Shortage{}, false
	}
	shortage = all[0]
	if shortage.Signal == Memory {
		shortage.Threshold += buildMargin
		shortage.amount = Amount{Number: shortage.Threshold >> 20 << 20}
	}
	return shortage, true
}

// BuildMemory returns how many bytes a build may use without causing a BuildShortage, or 0 if memory is not measured.
func (s Settings) BuildMemory(available runtime.Availability) int64 {
	memory := available.Memory
	if memory.Total == 0 {
		return 0
	}
	reserve := max(s.Hard[Memory].resolve(memory.Total), s.Soft[Memory].resolve(memory.Total)) + 2*buildMargin
	return max(int64(memory.Free)-int64(reserve), minBuildMemory)
}
