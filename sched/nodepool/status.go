package nodepool

import (
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// schedulingTime is how long the scheduler may take to put Pods on a new node.
const schedulingTime = 3 * time.Second

// summarize sets the counts and the problem in a pool's status.
func (p *pass) summarize(pool *pool) {
	status := &pool.Status
	status.Machines = int32(len(pool.machines) - len(pool.in(object.MachineForeign)))
	status.Ready, status.Upcoming = 0, int32(len(pool.upcoming()))
	for _, m := range pool.in(object.MachineRunning) {
		if node := p.node(m); node != nil && object.NodeReady(node) {
			status.Ready++
		}
		if m.Spec.Template != "" && p.since(m.Status.Since) < schedulingTime {
			status.Upcoming++
		}
	}
	if p.provider == nil || p.provider.Listed != nil || p.provider.ListError != "" { // a new leader knows too little
		status.Reason, status.Message = p.problem(pool)
	}
}

// problem returns a pool's worst problem. It names no Pod, because readers of pools may lack access to Pods.
func (p *pass) problem(pool *pool) (reason, message string) {
	if p.provider == nil {
		return object.PoolNoProvider, "no machine can be created or deleted: start every server with --node-provider"
	}
	if p.provider.ListError != "" {
		return object.PoolProviderFailing, "the provider cannot list machines: " + p.provider.ListError
	}
	if f := pool.Status.Failure; f != nil {
		return f.Reason, f.Message
	}
	for _, m := range pool.in(object.MachineDeleting) {
		if err := p.provider.DeleteErrors[m.Name]; err != "" {
			return object.PoolProviderFailing, "the provider cannot delete machine " + m.Name + ": " + err
		}
	}
	missing, foreign := pool.in(object.MachineMissing), pool.in(object.MachineForeign)
	switch {
	case pool.tooSmall:
		return object.PoolAtMaximum, "Pods need more than its " + display.Plural(pool.max(), "machine") + ": raise max"
	case pool.crowded:
		return object.PoolDaemonsTooLarge, "the VerticalPodAutoscaler of a DaemonSet leaves Pods too little room " +
			"on a new machine: lower its maxAllowed"
	case len(missing) > 0:
		const advice = ": start the agent, or delete the machine at the provider"
		return object.PoolMachinesMissing, "no node has reported back for " + names(missing) + advice
	case len(foreign) > 0:
		const advice = ", under another CA: if no other cluster has this name, " +
			"join the machine with a new token, or delete it at the provider"
		return object.PoolForeignMachines, "a cluster of this name created " + names(foreign) + advice
	}
	if kept := pool.kept(); len(kept) > pool.max() {
		return object.PoolAboveMaximum, fmt.Sprintf("it may have %s, but %d are still needed",
			display.Plural(pool.max(), "machine"), len(kept))
	}
	return "", ""
}

// kept returns the running machines that the cluster needs.
func (pool *pool) kept() (kept []*object.Machine) {
	for _, m := range pool.in(object.MachineRunning) {
		if m.Status.UnneededSince == nil {
			kept = append(kept, m)
		}
	}
	return kept
}

func names(machines []*object.Machine) string {
	var all []string
	for _, m := range machines {
		all = append(all, m.Name)
	}
	return display.FirstFew(all)
}
