package simulation

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// stopLimit is how long a Pod may stay down for a transfer that makes no progress.
const stopLimit = 75 * time.Second

func (l *dataLife) databasePod() *corev1.Pod {
	pod, _ := state.Get[*corev1.Pod](l.view(), state.Key{Namespace: "default", Name: "db-0"})
	return pod
}

// hangInSteps makes a method of all engines hang if the database's transfer is in one of the steps. Like a system call,
// it ignores its context.
func (l *dataLife) hangInSteps(method string, steps ...object.TaskStep) (repair func()) {
	repaired, claim := make(chan struct{}), l.claimOf("db")
	for _, n := range l.cluster.nodes {
		n.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			s := l.cluster.server.Load()
			if call.Method != method || s == nil {
				return nil
			}
			task := tables.Transfer(s.Store.View(), claim)
			if task != nil && slices.Contains(steps, task.Spec.Step) {
				<-repaired
			}
			return nil
		})
	}
	return sync.OnceFunc(func() { close(repaired) })
}

func (l *dataLife) expectWithinStopLimit(what string, done func() bool) {
	l.t.Helper()
	for start := time.Now(); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > stopLimit {
			l.t.Fatalf("%s takes more than %s", what, stopLimit)
		}
	}
}

// drainDatabase returns the database's Pod once its move has stopped it.
func (l *dataLife) drainDatabase() *corev1.Pod {
	pod := l.databasePod()
	l.current[pod.Spec.NodeName] = drainedSpec
	l.pushChange("drain")
	l.expectWithinStopLimit("the stop", func() bool { return !l.isRunning(pod) })
	return pod
}

func (l *dataLife) expectMoved(pod *corev1.Pod) {
	l.expectAllWrites()
	if l.nodeOf("db") == pod.Spec.NodeName {
		l.t.Error("the volume has not moved")
	}
}

func TestP5PodRunsAgainIfItsMoveHangs(t *testing.T) {
	for side, method := range map[string]string{"destination": "StageVolume", "source": "OpenVolume"} {
		t.Run(side, func(t *testing.T) {
			inDataLife(t, 0, func(l *dataLife) {
				repair := l.hangInSteps(method, object.StepWait, object.StepStop, object.StepFinish)
				defer repair()
				pod := l.drainDatabase()
				l.expectWithinStopLimit("the restart", func() bool { return l.isRunning(pod) })
				repair()
				time.Sleep(40 * time.Second)
				if !l.isRunning(pod) {
					l.t.Error("the Pod is stopped again without a back-off")
				}
				l.checkAndWrite()
				l.expectMoved(pod)
			})
		})
	}
}

func TestP5PodRunsAgainIfServersVanishDuringItsMove(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		file := l.fileInUse("db")
		repair := l.hangInSteps("OpenVolume", object.StepStop, object.StepFinish)
		defer repair()
		pod := l.drainDatabase()
		time.Sleep(5 * time.Second)
		l.cluster.stop()
		repair() // the pass completes, and so lacks the write below
		l.expectWithinStopLimit("the restart", func() bool { return l.isRunning(pod) })
		l.content["db"] = append(l.content["db"], time.Now().UTC().Format(time.RFC3339))
		must(l.t, os.WriteFile(file, []byte(strings.Join(l.content["db"], "\n")), 0o600))
		l.cluster.startServer()
		time.Sleep(time.Minute)
		l.expectMoved(pod)
	})
}

// A Pod leaves its Services before a move stops it. If the move is cancelled meanwhile, it gets requests again.
func TestP4CancelledMoveStopsNoPodThatServesAgain(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		l := newLife(t, 0)
		pod := podsOfTier(l.view(), "gallery")[0]
		l.commit(l.current.with(pod.Spec.NodeName, drainedSpec), "drain")
		for start := time.Now(); podstatus.PodReady(pod); time.Sleep(10 * time.Millisecond) {
			if pod, _ = state.Get[*corev1.Pod](l.view(), state.KeyOf(pod)); time.Since(start) > stopLimit {
				t.Fatal("the move does not begin")
			}
		}
		l.drain() // ends it
		time.Sleep(time.Minute)
		after := podsOfTier(l.view(), "gallery")[0]
		if after.UID != pod.UID || after.Status.ContainerStatuses[0].RestartCount > 0 {
			t.Errorf("the Pod was stopped: %+v", after.Status)
		}
	})
}

func TestP5PodRunsAgainIfItsRestoreHangs(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		file := l.fileInUse("db")
		repair := l.hangInSteps("PublishVolume", object.StepFinish)
		defer repair()
		l.pushChange("restore", "Restore-Volume: "+l.claimOf("db").String()+"@latest")
		l.expectWithinStopLimit("the stop", func() bool { return l.fileInUse("db") == "" })
		l.expectWithinStopLimit("the restart", func() bool { return l.fileInUse("db") == file })
		repair()
		l.awaitRest()
		if l.fileInUse("db") == file {
			l.t.Error("the restore is not repeated")
		}
	})
}

func TestP17TaintFromBeforeUpgradeMovesNoVolume(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		node := l.nodeOf("db")
		l.cluster.nodes[node].stop() // so that nothing moves before the upgrade
		l.current[node] = drainedSpec
		l.pushChange("drain")
		_, err := l.cluster.server.Load().Store.Update(l.t.Context(), func(tx *state.Txn) error {
			active := l.headIn(tx).DeepCopy()
			upgrade.Record{Level: 5}.StoreIn(active)
			tx.Update(active)
			return nil
		})
		must(l.t, err)
		l.powerOn(node)
		time.Sleep(time.Minute)
		l.pushChange("nothing")
		time.Sleep(time.Minute)
		if l.nodeOf("db") != node {
			l.t.Fatal("the volume has moved")
		}
		l.pushChange("accept", upgrade.Trailer+": Node "+node)
		if !l.await(time.Minute, func() bool { return l.nodeOf("db") != node }) {
			l.t.Fatal("the volume does not move")
		}
		l.expectAllWrites()
	})
}
