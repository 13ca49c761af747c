package volumetask_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestP16MoveReturnsToANodeThatHadFailed(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"down":    func(w *world) { w.machine("n3").crash() },
		"drained": func(w *world) { w.drain("n3") },
	} {
		t.Run("the other is "+name, func(t *testing.T) {
			w := newWorld(t, database())
			pod := w.pod("db-0")
			w.machine("n2").failure, w.machine("n3").stalled = "no space left on device", true
			w.drain("n1")
			w.settle()
			w.sleep(2 * time.Minute)
			w.settle()
			if node := w.transfer(data).Spec.Node; node != "n3" {
				w.fatalf("the move goes to %s, want n3", node)
			}
			w.machine("n2").failure, w.machine("n2").stalled = "", true
			fault(w)
			w.settle()
			w.wantUntouched(pod)
			w.machine("n2").stalled = false
			w.settle()
			w.wantRunning(data, "n2")
		})
	}
}

// The error of a copy that does not fit advises a larger claim.
func TestP16MoveThatFailsInItsLastStepFollowsClaimThatGrows(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
	w.drain("n3")
	w.drain("n1")
	w.reach("files", object.StepFinish)
	w.machine("n2").failure = "the destination is full"
	w.settle()
	edit(w, keyOf("files"), func(c *corev1.PersistentVolumeClaim) {
		c.Spec.Resources.Requests[corev1.ResourceStorage] = resource.MustParse("5Gi")
	})
	w.settle()
	if size := w.transfer("files").Spec.NewVolume.Spec.Capacity.Storage().String(); size != "5Gi" {
		t.Errorf("the copy has %s, want 5Gi", size)
	}
	w.machine("n2").failure = ""
	w.settle()
	w.wantRunning("files", "n2")
}

func TestCloneFollowsSourceThatMoves(t *testing.T) {
	staging := testDeployment("staging", "copy")
	staging.Spec.Template.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "n3"}
	w := newWorld(t, database(), testClaim("copy"))
	w.machine("n3").stalled = true
	w.start(object.VolumeTaskSpec{Type: object.TaskClone, Claim: "copy", Volume: w.volume(data).Name})
	w.declare(staging)
	w.reach("copy", object.StepCopy)
	w.drain("n1")
	w.settle()
	moved, written := w.wantRunning(data, "n2"), w.acknowledged[data]
	if spec := w.transfer("copy").Spec; spec.Volume != moved.Name || spec.SourceNode != "n2" {
		w.fatalf("the clone reads %s on %s, want %s on n2", spec.Volume, spec.SourceNode, moved.Name)
	}
	w.machine("n3").stalled = false
	w.runUntil(func() bool { return w.volume("copy") != nil })
	if got := w.machine("n3").disks[w.volume("copy").Name].writes; got < written {
		t.Errorf("the clone has %d writes, want at least %d", got, written)
	}
}

// startBatchPod starts a Pod that runs to completion, with the claim "files".
func startBatchPod(t *testing.T) (*world, *corev1.Pod) {
	template := testTemplate("import", "files")
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Namespace, pod.Name, pod.Spec.RestartPolicy = "shop", "import", corev1.RestartPolicyNever
	kube.Default(pod)
	w := newWorld(t, testClaim("files"), pod)
	w.wantRunning("files", "n1")
	return w, w.pod("import")
}

// A Job's podFailurePolicy needs the condition to tell an eviction from a failure.
func TestMoveEvictsBatchPodAsADisruption(t *testing.T) {
	w, pod := startBatchPod(t)
	w.drain("n1")
	w.reach("files", object.StepStop)
	if c := podstatus.PodCondition(w.pod(pod.Name), corev1.DisruptionTarget); c.Status != corev1.ConditionTrue {
		t.Errorf("the condition of the evicted Pod is %+v", c)
	}
	w.settle()
	if node := provision.VolumeNode(w.volume("files")); node != "n2" {
		w.fatalf("the volume is on %s, want n2", node)
	}
}

func TestBackupWaitsUntilBatchPodHasFinished(t *testing.T) {
	w, pod := startBatchPod(t)
	task := func() *object.VolumeTask { return tables.BackupTask(w.store.View(), keyOf("files")) }
	w.start(object.VolumeTaskSpec{Type: object.TaskBackup, Claim: "files", Node: "n1", StopPods: true})
	w.settle()
	w.wantUntouched(pod)
	if waiting := task().Spec.Waiting; waiting != "Pod import has not finished" {
		t.Errorf("the backup waits for %q", waiting)
	}
	finished := w.pod(pod.Name).DeepCopy()
	finished.Status.Phase = corev1.PodSucceeded
	w.update(func(tx *state.Txn) { tx.SetStatus(finished) })
	w.settle()
	if status := task().Status; status.Completed != object.StepFinish || status.Error != "" {
		t.Errorf("status %+v, want a complete backup", status)
	}
}

// A node retries failed mounts when its tasks change.
func TestNodeLearnsOfRebind(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"), testClaim("renamed"))
	w.start(rebind("renamed", w.volume("files").Name))
	m := w.machine("n1")
	if m.poll(); m.job(w.transfer("renamed").UID) == nil {
		t.Error("the volume's node does not get the task")
	}
}
