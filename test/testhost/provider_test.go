//go:build integration

package testhost

import (
	"os"
	"testing"

	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
)

func TestProviderRemovesOnlyItsClustersMachine(t *testing.T) {
	t.Parallel()
	network := NewNetwork(t)
	p := Provider{Network: network.Name(), Agent: "true"}
	expect := func(cluster string, want int) {
		t.Helper()
		if list, err := p.List(t.Context(), provider.ListRequest{Cluster: cluster}); len(list) != want || err != nil {
			t.Fatalf("cluster %s has %v, %v; want %d machines", cluster, list, err, want)
		}
	}
	for range 2 {
		must(t, p.Create(t.Context(), provider.CreateRequest{Cluster: "home", Pool: "big", Name: "big-1"}))
	}
	expect("work", 0)
	must(t, p.Delete(t.Context(), provider.DeleteRequest{Cluster: "work", Name: "big-1"}))
	expect("home", 1)
	machine := network.site.machine(firstMachine)
	if len(machine.processes()) == 0 {
		t.Fatal("the machine has no engine")
	}
	for range 2 {
		must(t, p.Delete(t.Context(), provider.DeleteRequest{Cluster: "home", Name: "big-1"}))
	}
	expect("home", 0)
	processes, namespaces := machine.processes(), machine.namespaces()
	if _, err := os.Stat(machine.dir); err == nil || len(processes)+len(namespaces) > 0 {
		t.Errorf("left behind: processes %v, namespaces %v, or %s", processes, namespaces, machine.dir)
	}
}
