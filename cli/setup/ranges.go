package setup

import (
	"net/netip"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/hostnet"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// freeRanges returns the lines of spec that keep a new cluster off this machine's networks. Usually there are none.
func freeRanges() string {
	host, _ := hostnet.Scan() // each node checks again
	defaults := hostnet.Ranges{
		Pods:     netip.MustParsePrefix(object.DefaultPodCIDR),
		Services: netip.MustParsePrefix(object.DefaultServiceCIDR),
	}
	lines := host.FreeSettings(defaults)
	if len(lines) == 0 || host.HasCluster { // the file may be for that cluster, whose ranges must stay
		return ""
	}
	return "  # The default " + host.Overlaps(defaults) + ".\n  " + strings.Join(lines, "\n  ") + "\n"
}
