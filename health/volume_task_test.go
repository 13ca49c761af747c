package health

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const transferName = "transfer.data"

// startTransfer starts a task that has copied 45% of the database to n2.
func (s *shop) startTransfer(taskType object.TaskType) {
	task := &object.VolumeTask{ObjectMeta: inShop(transferName)}
	task.Spec = object.VolumeTaskSpec{Type: taskType, Claim: "data", Node: "n2"}
	task.Spec.Step, task.Spec.StepSince = object.StepCopy, metav1.Now()
	task.Status = object.VolumeTaskStatus{DoneBytes: 45 << 20, TotalBytes: 100 << 20}
	s.create(task)
}

func (s *shop) endTransfer() {
	statetest.Update(s.t, s.store, func(tx *state.Txn) {
		tx.Delete(tables.Transfer(tx, state.Key{Namespace: "shop", Name: "data"}))
	})
}

func podWaitsForData(pod *corev1.Pod) {
	podIsUnschedulable(pod)
	pod.Status.NominatedNodeName = "n2"
}

func taskFails(task *object.VolumeTask) {
	task.Status.Error, task.Status.ErrorSince = "disk full", new(metav1.Now())
}

// stopDatabaseForMove returns a shop whose database waits for the last step of a move.
func stopDatabaseForMove(t *testing.T) *shop {
	s := newShop(t)
	s.startTransfer(object.TaskMove)
	s.expect(Progressing, "claim shop/data is being moved to node n2 (40% of 100 MiB)")
	time.Sleep(time.Hour)
	change(s, transferName, func(task *object.VolumeTask) {
		task.Spec.Step, task.Spec.StepSince = object.StepFinish, metav1.Now()
	})
	s.replacePod("db-0", podWaitsForData)
	s.expectCause(Progressing, "ReplicaSet shop/db has 0 of 1 Pods ready → claim shop/data is being moved to node n2")
	return s
}

// expectCause checks that there is one finding, and how its cause ends.
func (s *shop) expectCause(want State, end string) {
	s.t.Helper()
	if r := s.report(); r.State != want || len(r.Findings) != 1 || !strings.HasSuffix(r.Cause, end) {
		s.t.Fatalf("the cluster is %s, want %s and one cause that ends with %q: %+v", r.State, want, end, r.Findings)
	}
}

func TestPlannedStopRaisesNoAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := stopDatabaseForMove(t)
		time.Sleep(time.Minute)
		s.endTransfer()
		s.replacePod("db-0", podIsCreating)
		s.expectState(Progressing)
		s.setPods(podIsReady, "db-0")
		s.expect(Healthy)
		s.replacePod("db-0", podIsCreating) // this is not planned
		s.expectState(Down)
	})
}

func TestP15PlannedStopThatGoesWrongIsDown(t *testing.T) {
	for end, event := range map[string]func(*shop){
		"is being moved to node n2, and no Pod can start with it until then": func(*shop) {
			time.Sleep(stopGrace)
		},
		"to node n2, but that fails: disk full": func(s *shop) {
			change(s, transferName, taskFails)
			s.expectState(Progressing)
			time.Sleep(taskGrace)
		},
		"exited with code 1": func(s *shop) {
			s.endTransfer()
			s.replacePod("db-0", podIsCrashing)
		},
		"Pod db-0 is starting": func(s *shop) {
			s.endTransfer()
			s.replacePod("db-0", podIsCreating)
			s.expectState(Progressing)
			time.Sleep(stopGrace)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := stopDatabaseForMove(t)
			event(s)
			s.expectCause(Down, end)
		})
	}
}

func TestP15FailingRestoreIsTheCauseOfItsPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.commit("db")
		s.startTransfer(object.TaskRestore)
		s.replacePod("db-0", podWaitsForData)
		s.expectState(Progressing)
		time.Sleep(time.Hour)
		const restoring = "claim shop/data is being restored on node n2 (40% of 100 MiB)"
		s.expectCause(Progressing, "Pods available → "+restoring)
		change(s, transferName, taskFails)
		time.Sleep(taskGrace)
		s.expectState(Down)
		cause := s.report().Cause
		if !strings.Contains(cause, "its data → "+restoring+", but that fails: disk full. To choose") {
			t.Errorf("the cause lacks the error or the way forward: %s", cause)
		}
	})
}

func TestFailingCopyIsAdvisoryWhileItsPodRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.startTransfer(object.TaskMove)
		change(s, transferName, taskFails)
		time.Sleep(taskGrace)
		s.expectCause(Degraded, "but that fails: disk full")
		if !s.report().Findings[0].Advisory {
			t.Error("the finding is not advisory")
		}
	})
}

func TestTransferWithoutNodeFailsOnlyIfItIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		change(s, "data", func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = "" })
		s.startTransfer(object.TaskRestore)
		change(s, transferName, func(task *object.VolumeTask) { task.Spec.Step = object.StepPending })
		time.Sleep(taskGrace)
		s.expect(Healthy)
		s.replacePod("db-0", podIsUnschedulable)
		s.expectCause(Down, "Pod db-0 is waiting for its data → claim shop/data is being restored on node n2")
	})
}

func TestStopForABackupRaisesNoAlertUnlessItLasts(t *testing.T) {
	exit := &corev1.ContainerStateTerminated{ExitCode: 137, Reason: provision.StoppedForCopy}
	stopped := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: provision.StoppedForCopy}}
	for _, restarts := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newShop(t)
			setContainer := func(now corev1.ContainerState) {
				s.setPods(func(pod *corev1.Pod) {
					c := &pod.Status.ContainerStatuses[0]
					c.State, c.LastTerminationState.Terminated = now, exit
				}, "db-0")
				s.expectState(Progressing)
			}
			time.Sleep(time.Hour)
			task := &object.VolumeTask{ObjectMeta: inShop("backup.data")}
			task.Spec = object.VolumeTaskSpec{Type: object.TaskBackup, Claim: "data", StopPods: true}
			task.Spec.Step, task.Spec.StepSince = object.StepFinish, metav1.Now()
			s.create(task)
			s.setPods(podIsNotReady, "db-0")
			s.expectState(Progressing)
			setContainer(stopped)
			statetest.Update(t, s.store, func(tx *state.Txn) {
				tx.Delete(tables.BackupTask(tx, state.Key{Namespace: "shop", Name: "data"}))
			})
			s.expectState(Progressing)
			if restarts {
				setContainer(corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}})
			}
			time.Sleep(stopGrace)
			s.expectState(Down)
		})
	}
}

// podRestartsAfterCopy is a Pod whose node has stopped it for a backup, and started it again.
func podRestartsAfterCopy(pod *corev1.Pod) {
	pod.Status.ContainerStatuses = nil
	podIsNotReady(pod)
	exit := &corev1.ContainerStateTerminated{ExitCode: 137, Reason: provision.StoppedForCopy}
	pod.Status.ContainerStatuses[0].LastTerminationState.Terminated = exit
}

func TestStopIsPlannedEvenIfItsTaskIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.setPods(podRestartsAfterCopy, "db-0")
		s.expectState(Progressing)
		time.Sleep(stopGrace)
		s.expectState(Down)
	})
}

func TestPlannedStopsOfDependencyAreNoFlapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		interruptWeb := func(database func(*corev1.Pod), afterwards State) {
			t.Helper()
			time.Sleep(time.Minute)
			s.setPods(database, "db-0")
			s.setPods(podIsNotReady, "web-0", "web-1")
			s.expectState(Down)
			s.setPods(podIsReady, "db-0")
			s.expectState(Down)
			s.setPods(podIsReady, "web-0", "web-1")
			s.expectState(afterwards)
		}
		interruptWeb(podRestartsAfterCopy, Healthy)
		interruptWeb(podRestartsAfterCopy, Healthy)
		interruptWeb(podIsReady, Healthy)
		interruptWeb(podIsReady, Down)
	})
}
