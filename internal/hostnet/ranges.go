package hostnet

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const (
	// OverlapCondition is True for a Node whose host needs addresses in the cluster's ranges. Otherwise it is absent.
	OverlapCondition = "AddressRangeOverlap"
	// ReasonRefused is its reason if the node has therefore not applied the ranges.
	ReasonRefused = "RangesRefused"
	// ReasonApplied is its reason if the node was already using them.
	ReasonApplied = "RangesApplied"
)

// Ranges are a cluster's address ranges. A zero one is unknown.
type Ranges struct{ Pods, Services netip.Prefix }

// Overlaps says what the ranges overlap, or returns "".
func (h Host) Overlaps(r Ranges) string {
	var found []string
	if use, ok := h.useIn(r.Pods); ok {
		found = append(found, fmt.Sprintf("podCIDR %s overlaps %s", r.Pods, use.Text))
	}
	if use, ok := h.useIn(r.Services); ok {
		found = append(found, fmt.Sprintf("serviceCIDR %s overlaps %s", r.Services, use.Text))
	}
	return strings.Join(found, ", and ")
}

func (h Host) useIn(prefix netip.Prefix) (Use, bool) {
	for _, use := range h.Uses {
		if use.Prefix.Overlaps(prefix) {
			return use, true
		}
	}
	return Use{}, false
}

// candidates avoid Docker's address pools, and Tailscale's range. The last two are reserved for benchmarks.
var candidates = []string{
	"10.245.0.0/16", "10.246.0.0/16", "10.187.0.0/16", "10.188.0.0/16", "10.61.0.0/16", "10.62.0.0/16",
	"172.16.0.0/17", "172.16.128.0/17", "198.18.0.0/16", "198.19.0.0/16",
}

// FreeSettings returns a line of the Cluster's spec, such as "podCIDR: 10.245.0.0/16", for each range that overlaps. It
// returns none if it finds too few free ranges.
func (h Host) FreeSettings(r Ranges) (lines []string) {
	free := slices.DeleteFunc(slices.Clone(candidates), func(text string) bool {
		prefix := netip.MustParsePrefix(text)
		_, isUsed := h.useIn(prefix)
		return isUsed || prefix.Overlaps(r.Pods) || prefix.Overlaps(r.Services)
	})
	if _, ok := h.useIn(r.Pods); ok {
		lines = append(lines, "podCIDR: ")
	}
	if _, ok := h.useIn(r.Services); ok {
		lines = append(lines, "serviceCIDR: ")
	}
	if len(free) < len(lines) {
		return nil
	}
	for i := range lines {
		lines[i] += free[i]
	}
	return lines
}
