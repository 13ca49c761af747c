package simulation

import (
	"cmp"
	"slices"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
)

// These steps tempt the cluster to do harm by itself (P18). The observer fails the test if it stops a Pod that no other
// node can take.

// sufferOnDatabaseNode takes both steps where they matter most, so that each life has them.
func (l *life) sufferOnDatabaseNode() {
	volume, _ := l.observer.volumeOf("data-db-0")
	node := cmp.Or(volume.node, lifeNodes[0])
	l.loseAgentOf(node)
	l.settle()
	l.check()
	l.runLowOn(node)
	l.settle()
	l.check()
}

func (l *life) loseAgent() func() {
	l.loseAgentOf(pick(l, lifeNodes...))
	return nil
}

// loseAgentOf stops an agent for longer than Pods tolerate that. Its containers keep running.
func (l *life) loseAgentOf(node string) {
	l.note("stop the agent of %s for six minutes", node)
	leaving := []string{node}
	if n, ok := state.Get[*corev1.Node](l.view(), state.Key{Name: node}); !ok || !object.NodeReady(n) {
		leaving = lifeNodes // it has not joined since a rebuild, so it returns with surplus Pods, and any may go
	}
	for _, from := range leaving {
		defer l.allowMovesFrom(from)()
	}
	l.cluster.nodes[node].stop()
	time.Sleep(6 * time.Minute)
	l.checkNothingIsDisconnected()
	l.cluster.startAgent(node)
	time.Sleep(time.Minute)
}

func (l *life) runLow() func() {
	l.runLowOn(pick(l, lifeNodes, lifeNodes[:1], lifeNodes[1:])...)
	return nil
}

// runLowOn makes nodes low on memory or on disk space. A commit must still roll out.
func (l *life) runLowOn(nodes ...string) {
	const used = 200 << 20
	plenty := runtime.Share{Free: 400 << 30, Total: 500 << 30}
	normal := runtime.Availability{Memory: plenty, ImageFS: runtime.Disk{Space: plenty}}
	low := normal
	pick(l, &low.Memory, &low.ImageFS.Space).Free = 50 << 20
	l.note("%v have %d bytes of memory and %d of disk space", nodes, low.Memory.Free, low.ImageFS.Space.Free)
	defer l.allowMovesFrom(nodes...)()
	for _, node := range nodes {
		engine := l.cluster.nodes[node].engine
		pods, _ := engine.Pods(l.t.Context()) // it cannot fail
		for _, p := range pods {
			engine.SetLoad(p.Pod.UID, p.Pod.Spec.Containers[0].Name, runtimetest.Load{Memory: used})
			engine.SetDiskUse(p.Pod.UID, runtime.DiskUse{Layers: runtime.Footprint{Bytes: used}})
		}
		engine.SetAvailability(low)
	}
	time.Sleep(3 * time.Minute)
	if !l.isDraining() { // a volume does not move to a full disk
		l.commit(l.current.with("db.image", pick(l, "2", "3")), "edit under pressure")
		l.settle()
	}
	for _, node := range nodes {
		l.cluster.nodes[node].engine.SetAvailability(normal)
	}
	time.Sleep(eviction.Defaults().Transition + time.Minute) // the end of the taints would change a plan's nodes
}

func (l *life) isDraining() bool { return slices.ContainsFunc(lifeNodes, l.current.drains) }

// allowMovesFrom lets Pods without data leave some nodes until end is called, if another node can take them.
func (l *life) allowMovesFrom(nodes ...string) (end func()) {
	canTake := func(other string) bool {
		isDrained := l.healthy && l.current.drains(other) // otherwise the drain may not be active
		return !slices.Contains(nodes, other) && !isDrained
	}
	allow := func(allowed bool) {
		l.observer.mu.Lock()
		defer l.observer.mu.Unlock()
		for _, node := range nodes {
			l.observer.mayLeave[node] = allowed
		}
	}
	allow(slices.ContainsFunc(lifeNodes, canTake))
	l.observer.disturb()
	return func() { allow(false) }
}

// checkNothingIsDisconnected checks that each Service has a ready endpoint if one of its Pods may work.
func (l *life) checkNothingIsDisconnected() {
	synctest.Wait()
	view := l.view()
	for slice := range state.List[*discoveryv1.EndpointSlice](view, "") {
		isReady := func(e discoveryv1.Endpoint) bool { return ptr.Deref(e.Conditions.Ready, true) }
		mayWork := func(e discoveryv1.Endpoint) bool {
			pod, ok := state.Get[*corev1.Pod](view, state.Key{Namespace: slice.Namespace, Name: e.TargetRef.Name})
			return ok && pod.DeletionTimestamp == nil && podstatus.MayBeServing(pod)
		}
		if !slices.ContainsFunc(slice.Endpoints, isReady) && slices.ContainsFunc(slice.Endpoints, mayWork) {
			l.t.Errorf("EndpointSlice %s has lost its last endpoint, which may still work (P18)", slice.Name)
		}
	}
}
