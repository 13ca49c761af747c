package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

// TestRandomLivesOfPools takes a node pool through random commits, restarts, rebuilds, lost machines and failures of
// its provider. Whenever it is left alone, all Pods must run on the fewest machines, and no other machine may exist.
func TestRandomLivesOfPools(t *testing.T) {
	t.Parallel()
	forEachSeed(t, func(t *testing.T, seed uint64) {
		withPools(t, func(t *testing.T, p *poolCluster) {
			l := &poolLife{poolCluster: p, random: rand.New(rand.NewPCG(seed, 50)), replicas: 1}
			l.scale()
			for range *lifeSteps {
				l.randomStep()
			}
			l.settle()
		})
	})
}

type poolLife struct {
	*poolCluster
	random   *rand.Rand
	replicas int // each takes a node
}

// maxWorkers is the maximum of the pool workers.
const maxWorkers = 4

func (l *poolLife) randomStep() {
	steps := []func(){l.scale, l.scale, l.scale, l.changeLeader, l.loseStore, l.loseMachine, l.failProvider}
	steps[l.random.IntN(len(steps))]()
	if l.random.IntN(2) == 0 {
		l.settle()
	} else {
		time.Sleep(time.Duration(l.random.Int64N(int64(time.Minute))))
	}
}

func (l *poolLife) scale() {
	l.replicas = 1 + l.random.IntN(maxWorkers+1)
	l.t.Logf("commit %d replicas", l.replicas)
	l.commitReplicas()
}

// commitReplicas commits without automatic rollbacks, so that the last commit is always the goal.
func (l *poolLife) commitReplicas() {
	files := poolFiles(workers, l.replicas)
	const cluster = `{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: pools},
  spec: {holdDeletions: false, nodePools: [%s]}}`
	files["mainstay.yaml"] = fmt.Appendf(nil, cluster, workers)
	l.push(files)
}

func (l *poolLife) changeLeader() {
	l.t.Log("restart the server")
	l.restart()
}

// loseStore first lets all machines join. One that loses its token would only be deleted after a day.
func (l *poolLife) loseStore() {
	l.settle()
	l.t.Log("rebuild")
	l.rebuild("raft")
}

func (l *poolLife) loseMachine() {
	names := l.cloud.names()
	if len(names) == 0 {
		return
	}
	name := names[l.random.IntN(len(names))]
	l.t.Logf("delete machine %s at the provider", name)
	l.cloud.set(func() {
		if m := l.cloud.machines[name]; m != nil {
			m.powerOff()
			delete(l.cloud.machines, name)
		}
	})
}

func (l *poolLife) failProvider() {
	verb := []string{"create", "delete", "list"}[l.random.IntN(3)]
	l.t.Logf("the provider cannot %s", verb)
	l.cloud.set(func() { l.cloud.faults[verb] = errors.New("out of order") })
	l.scale()
	time.Sleep(2 * time.Minute)
	l.cloud.set(func() { clear(l.cloud.faults) })
}

func (l *poolLife) settle() {
	l.await("all Pods are Ready on the fewest machines", func(r state.Reader) bool {
		if n := len(l.cloud.names()); n > maxWorkers {
			l.t.Fatalf("the provider has %d machines", n)
		}
		ready := 0
		for pod := range state.List[*corev1.Pod](r, "") {
			if podstatus.PodReady(pod) && pod.DeletionTimestamp == nil {
				ready++
			}
		}
		machines := l.replicas - 1
		return ready == l.replicas && len(l.cloud.names()) == machines && state.Len[*object.Machine](r) == machines &&
			state.Len[*corev1.Node](r) == l.replicas
	})
	l.awaitHealthy()
}
