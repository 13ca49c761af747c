package volumetask_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/volumetask"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

// A database is drained from node to node while machines crash, leaders change and the cluster is rebuilt. Each write
// checks that its volume has all earlier ones. In the end the database must run again.
func TestP13MovesLoseNoWrite(t *testing.T) {
	t.Cleanup(func() { uuid.SetRand(nil) })
	for seed := range tier.Size(8, 24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			uuid.SetRand(rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})) // UIDs name volumes
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			// Unlike a StatefulSet, a Deployment does not wait for all nodes after a rebuild.
			declared := []object.Object{testClaim(data), testClaim(wal), testDeployment("db", data, wal)}
			if seed%3 == 0 {
				declared = []object.Object{database()}
			}
			w := newWorld(t, declared...)
			if seed%2 == 0 {
				w.upgradeAgents()
			}
			for range 4000 {
				if random.IntN(faultInterval(w)) == 0 {
					injectFault(w, random)
				} else {
					act(w, random)
				}
			}
			heal(w, random)
		})
	}
}

// faultInterval makes faults frequent where they matter most.
func faultInterval(w *world) int {
	switch task := w.transfer(data); {
	case !slices.ContainsFunc(w.machines, (*machine).connected):
	case task == nil && w.claim(data) != nil && w.volume(data) != nil:
		return 50
	case task != nil && task.Spec.Step == object.StepFinish:
		return 50
	}
	return 150
}

func act(w *world, random *rand.Rand) {
	m := w.machines[random.IntN(len(w.machines))]
	actions := []func(){
		m.syncPods, m.poll, m.report, m.write, m.erase, w.schedule,
		func() { w.run(w.runners[random.IntN(len(w.runners))]) },
		func() { w.run(w.runners[random.IntN(len(w.runners))]) },
		func() {
			w.update(func(tx *state.Txn) {
				_, _ = volumetask.Controller(sched.FindNodes).Reconcile(tx, state.Key{Name: "shop"}, w.now())
			})
		},
		func() {
			if len(m.jobs) > 0 {
				m.workOn(m.jobs[random.IntN(len(m.jobs))])
			}
		},
		func() {
			if !m.connected() && random.IntN(4) == 0 {
				w.logf("%s joins", m.name)
				m.register()
			}
			w.sleep(time.Duration(random.IntN(2)*random.IntN(6)) * time.Second)
		},
	}
	actions[random.IntN(len(actions))]()
}

func injectFault(w *world, random *rand.Rand) {
	m := w.machines[random.IntN(len(w.machines))]
	switch random.IntN(12) {
	case 0, 1, 2, 3:
		drainOnly(w, m.name)
	case 4:
		drainOnly(w, "")
	case 5:
		w.logf("%s crashes", m.name)
		m.crash()
	case 6:
		w.logf("the agent of %s restarts", m.name)
		m.register()
	case 7:
		w.logf("the leader changes")
		w.changeLeader()
	case 8, 9:
		w.logf("the cluster is rebuilt")
		w.sleep(time.Duration(random.IntN(3)-1) * time.Hour) // the new server has another clock
		w.rebuild()
	case 10:
		m.failure = []string{"", "", "no space left on device"}[random.IntN(3)]
		w.logf("%s fails with %q", m.name, m.failure)
	case 11:
		selector := []map[string]string{nil, {corev1.LabelHostname: m.name}}[random.IntN(2)]
		w.logf("db selects %v", selector)
		setSelector(w, selector)
	}
}

func setSelector(w *world, selector map[string]string) {
	commit(w, "db", func(set *appsv1.StatefulSet) { set.Spec.Template.Spec.NodeSelector = selector })
	commit(w, "db", func(d *appsv1.Deployment) { d.Spec.Template.Spec.NodeSelector = selector })
}

func drainOnly(w *world, name string) {
	w.logf("%q is drained", name)
	for _, m := range w.machines {
		if w.undrain(m.name); m.name == name {
			w.drain(name)
		}
	}
}

// heal ends all faults but one drain, and checks that the database runs on another node.
func heal(w *world, random *rand.Rand) {
	drained := w.machines[random.IntN(len(w.machines))]
	drainOnly(w, drained.name)
	setSelector(w, nil)
	for _, m := range w.machines {
		m.failure = ""
		m.register()
	}
	for range 3 {
		w.sleep(24 * time.Hour) // more than clocks have gone back
		w.settle()
	}
	volume := w.volume(data)
	if volume == nil || provision.VolumeNode(volume) == drained.name {
		w.fatalf("the data is not on a node that is not drained")
	}
	w.wantRunning(data, provision.VolumeNode(volume))
	w.wantRunning(wal, provision.VolumeNode(volume))
}
