package volumetask_test

import (
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

func TestP5MoveEvictsOnlyAfterTheLastPassOfAllClaims(t *testing.T) {
	for name, fault := range map[string]func(*machine){
		"down": (*machine).crash,
		"full": func(m *machine) { m.stalled, m.failure = false, "no space left on device" },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, database())
			w.upgradeAgents()
			pod, n2 := w.pod("db-0"), w.machine("n2")
			w.drain("n3")
			w.drain("n1")
			w.reach(data, object.StepStop)
			n2.poll()
			n2.workOn(n2.job(w.transfer(data).UID))
			n2.stalled = true
			w.settle()
			w.wantUntouched(pod)

			fault(n2)
			w.settle()
			w.wantUntouched(pod)
			w.wantEvent("The Pods start again")
			n2.stalled, n2.failure = false, ""
			w.join(n2)
			w.settle()
			w.wantWaiting(data, "the next attempt is at")
			w.sleep(time.Minute)
			w.settle()
			w.wantRunning(data, "n2")
		})
	}
}

// upgradeAgents lets Moves leave it to the nodes to stop Pods. The machines never do, as if each stop had expired.
func (w *world) upgradeAgents() {
	for _, m := range w.machines {
		m.features = append(m.features, provision.FeatureBackupStop)
		m.register()
	}
}
