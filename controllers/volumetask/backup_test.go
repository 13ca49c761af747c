package volumetask_test

import (
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestP5BackupLeavesTheStopToANodeThatCanUndoIt(t *testing.T) {
	w := newWorld(t, database(), budget(0))
	n1, pod := w.machine("n1"), w.pod("db-0")
	n1.features = append(n1.features, provision.FeatureBackupStop)
	n1.register()
	step := func() object.TaskStep { return tables.BackupTask(w.store.View(), keyOf(data)).Spec.Step }
	w.setBudget(1)
	w.start(object.VolumeTaskSpec{Type: object.TaskBackup, Claim: data, Node: "n1", StopPods: true})
	w.settle()
	if step() != object.StepWait {
		w.fatalf("step %s, although the budget forbids the stop", step())
	}

	n1.stalled = true
	w.setBudget(0)
	w.settle()
	w.wantUntouched(pod)
	healthy := podcontrol.BudgetStatusOf(w.store.View(), budget(0)).Healthy
	if step() != object.StepFinish || healthy != 0 {
		t.Errorf("step %s with %d healthy Pods in the budget, want Finish with none", step(), healthy)
	}
}

func TestRestoreSaysThatItWaitsForABackup(t *testing.T) {
	w := newWorld(t, database())
	w.machine("n1").stalled = true
	w.start(object.VolumeTaskSpec{Type: object.TaskBackup, Claim: data, Node: "n1"})
	w.start(restore(data, "c1"))
	w.settle()
	w.wantWaiting(data, "a backup of the claim is still running on node n1")
}

func TestRestoreThatCannotFinishLetsItsPodsStartAgain(t *testing.T) {
	w := newWorld(t, database())
	old := w.wantRunning(data, "n1")
	w.start(restore(data, "c1"))
	w.runUntil(func() bool { return w.transfer(data).Spec.Step == object.StepFinish })
	w.machine("n1").failure = "the target does not respond"
	w.settle()
	w.sleep(2 * time.Minute)
	w.settle()
	if !w.machine("n1").inUse(old.Name) {
		w.fatalf("the Pod stays down")
	}
	w.machine("n1").failure = ""
	w.settle()
	w.wantWaiting(data, "the next attempt is at")
	w.sleep(time.Minute)
	w.switchTo(data, 0)
}
