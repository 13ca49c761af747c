//go:build integration

package e2e

import (
	"testing"
)

// The image is in no registry, so a Pod that stops too early stays down.
func TestP6DrainStopsNoPodWhoseImageCannotBePulled(t *testing.T) {
	t.Parallel()
	const tag = "/images/hello:1.0/tag?repo=local&tag=1"
	f := newFleet(t, 2, map[string]string{
		"mainstay.yaml": aCluster,
		"n1.yaml":       "{apiVersion: v1, kind: Node, metadata: {name: n1}}",
	})
	n1, n2 := f.nodes[0], f.nodes[1]
	n2.host.API(t, "POST", tag, nil, nil)
	f.converge(t, f.commit(t, "run on n2", map[string]string{
		"n1.yaml":  "{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {unschedulable: true}}",
		"web.yaml": deployment("web", "local:1", 1),
	}))
	before := f.containersOn(t, n2)

	drain := f.commit(t, "drain n2", map[string]string{
		"n1.yaml": "{apiVersion: v1, kind: Node, metadata: {name: n1}}",
		"n2.yaml": drainedN2,
	})
	f.awaitReport(t, []string{"status"}, "keeps running, because image local:1 is not yet on node n1 (pull image")
	checkUntouched(t, before, f.containersOn(t, n2))

	n1.host.API(t, "POST", tag, nil, nil)
	f.converge(t, drain)
	n2.awaitNoContainers(t)
}
