package cli

import (
	"fmt"
	"io"

	"github.com/mainstay-cluster/mainstay/plan"
)

// printMachines prints how many machines each node pool would get.
func printMachines(w io.Writer, pods *plan.PodReport) {
	for _, m := range pods.Machines {
		fmt.Fprintf(w, "%s gets %s, and then has %d of at most %d\n", cyan.paint(w, "Pool "+oneLine(m.Pool)),
			plural(m.Added, "machine"), m.Total, m.Max)
	}
	if pods.NoNodeProvider {
		const text = "the node pools cannot add machines: start every server with --node-provider"
		fmt.Fprintf(w, "  %s %s\n", yellow.paint(w, "!"), text)
	}
}
