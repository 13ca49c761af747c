package cli

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
)

func TestPlanPrintsMachines(t *testing.T) {
	for want, pods := range map[string]plan.PodReport{
		"": {},
		"Pool workers gets 2 machines, and then has 3 of at most 10\n": {
			Machines: []plan.AddedMachines{{Pool: "workers", Added: 2, Total: 3, Max: 10}},
		},
		"  ! the node pools cannot add machines: start every server with --node-provider\n": {NoNodeProvider: true},
	} {
		var got strings.Builder
		if printMachines(&got, &pods); got.String() != want {
			t.Errorf("got %q, want %q", got.String(), want)
		}
	}
}
