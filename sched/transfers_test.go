package sched

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// aTransfer returns a task that keeps room on a node for a Pod.
func aTransfer(taskType object.TaskType, claim, node string, step object.TaskStep, p *corev1.Pod) *object.VolumeTask {
	name := object.VolumeTaskName(taskType, claim)
	task := &object.VolumeTask{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
	task.Spec = object.VolumeTaskSpec{Type: taskType, Claim: claim, Node: node, Step: step}
	task.Spec.Pod = &corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Name: p.Name}, Spec: p.Spec}
	return task
}

func aCluster() *object.Cluster {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	return cluster
}

func oneCPU(name string, options ...nodeOption) *corev1.Node {
	return aNode(name, append(options, allocatable("cpu", "1", "pods", "9"))...)
}

func TestPodWaitsForItsDataAndKeepsItsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := aPod("db", mounts("data"), withRequests("cpu", "1"))
		task := aTransfer(object.TaskRestore, "data", "a", object.StepCopy, db)
		older := aPod("older", withRequests("cpu", "1"))
		s := startScheduler(t, aCluster(), oneCPU("a"), aClaim("data", ""), task, older)
		time.Sleep(time.Second)
		statetest.Put(t, s, db)
		time.Sleep(time.Second)
		statetest.Update(t, s, func(tx *state.Txn) {
			stored, _ := state.Get[*object.VolumeTask](tx, state.KeyOf(task))
			stored = stored.DeepCopy()
			stored.Status = object.VolumeTaskStatus{DoneBytes: 45, TotalBytes: 100}
			tx.SetStatus(stored)
		})
		time.Sleep(time.Second)

		const want = `persistentvolumeclaim "data" is being restored on node a (40% of 100 B)`
		if c := condition(t, s, "db"); c.Message != want || c.Reason != podcontrol.ReasonWaitingForVolume {
			t.Errorf("the Pod's condition is %+v, want the message %s", c, want)
		}
		if n := state.Len[*corev1.PersistentVolume](s.View()); n > 0 || nodeOf(s, "older") != "" {
			t.Fatalf("%d volumes are provisioned, and the other Pod is on node %q", n, nodeOf(s, "older"))
		}
		statetest.Update(t, s, func(tx *state.Txn) {
			stored, _ := state.Get[*object.VolumeTask](tx, state.KeyOf(task))
			tx.Delete(stored)
		})
		time.Sleep(batchInterval)
		synctest.Wait()
		if nodeOf(s, "db") != "a" {
			t.Errorf("after the task, the Pod is not bound: %s", condition(t, s, "db").Message)
		}
	})
}

func TestPodWhoseDataHasArrivedIgnoresForecast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := aPod("p")
		p.Status.Conditions = []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: podcontrol.ReasonWaitingForVolume},
		}
		s := startWithForecast(t, Forecast{Bindings: []Binding{{p, "b"}}}, aNode("a"), aNode("b", cordoned))
		if got := createAndSchedule(t, s, p); got != "a" {
			t.Errorf("node = %q, want a", got)
		}
	})
}

func TestPodIsNotBoundWhileItsClaimIsHeld(t *testing.T) {
	for step, held := range map[object.TaskStep]bool{
		object.StepCopy: false, object.StepWait: false, object.StepStop: true, object.StepFinish: true,
	} {
		for _, taskType := range []object.TaskType{object.TaskMove, object.TaskBackup} {
			s := storageCluster(t, aClaim("data", ""), aPod("first", mounts("data")))
			home := bindAll(t, s)["first"]
			second := aPod("second", mounts("data"))
			statetest.Put(t, s, second, aTransfer(taskType, "data", "c", step, second))
			if got := bindAll(t, s)["second"]; (got != home) != held {
				t.Errorf("%s in step %s: got %q", taskType, step, got)
			}
		}
	}
}

func TestFindNodes(t *testing.T) {
	request := func(name string, options ...podOption) volumes.NodeRequest {
		return volumes.NodeRequest{
			Pod:      aPod(name, append(options, mounts(name), withRequests("cpu", "1"))...),
			Replaced: []state.Key{{Namespace: "default", Name: name}},
		}
	}
	with := func(r volumes.NodeRequest, change func(*volumes.NodeRequest)) []volumes.NodeRequest {
		change(&r)
		return []volumes.NodeRequest{r}
	}
	disk := func(size string) nodeOption {
		return func(n *corev1.Node) { n.Status.Capacity = amounts(string(provision.VolumesDisk), size) }
	}
	other := request("other").Pod
	half := aPod("half", withRequests("cpu", "500m"))
	for name, tc := range map[string]struct {
		objects  []object.Object
		requests []volumes.NodeRequest
		want     []string // a node, or a part of the reason
	}{
		"earlier requests take room": {
			requests: []volumes.NodeRequest{request("x"), request("y"), request("z"), {}},
			want:     []string{"a", "b", "2 Insufficient cpu", "a"},
		},
		"transfers take room": {
			objects:  []object.Object{aTransfer(object.TaskMove, "other", "a", object.StepCopy, other)},
			requests: []volumes.NodeRequest{request("x")},
			want:     []string{"b"},
		},
		"the transfers of one Pod take room once": {
			objects: []object.Object{
				oneCPU("b", cordoned),
				aTransfer(object.TaskMove, "one", "a", object.StepCopy, half),
				aTransfer(object.TaskMove, "two", "a", object.StepCopy, half),
			},
			requests: []volumes.NodeRequest{{Pod: aPod("x", withRequests("cpu", "500m"))}},
			want:     []string{"a"},
		},
		"the Pod's own place is free, but only for itself": {
			objects:  []object.Object{oneCPU("b", cordoned), request("x", on("a")).Pod},
			requests: []volumes.NodeRequest{request("y"), request("x")},
			want:     []string{"1 Insufficient cpu", "a"},
		},
		"another volume of the Pod stays": {
			objects: []object.Object{
				aClass("disks", provision.NoProvisioner, storagev1.VolumeBindingWaitForFirstConsumer, nil),
				aClaim("logs", "disks"), aVolume("disk", "1Gi", "b"),
			},
			requests: []volumes.NodeRequest{request("x", mounts("logs"))},
			want:     []string{"b"},
		},
		"an excluded node": {
			requests: with(request("x"), func(r *volumes.NodeRequest) { r.Exclude = []string{"a"} }),
			want:     []string{"b"},
		},
		"a missing feature": {
			requests: with(request("x"), func(r *volumes.NodeRequest) { r.Features = []string{object.FeatureRestic} }),
			want:     []string{"2 node(s) lack the feature Restic"},
		},
		"a small disk is a last resort": {
			objects:  []object.Object{oneCPU("a", disk("1Gi")), oneCPU("b", disk("9Gi"))},
			requests: []volumes.NodeRequest{{Bytes: 2 << 30}, {Bytes: 20 << 30}},
			want:     []string{"b", "a"},
		},
	} {
		s := statetest.New(t, aCluster())
		statetest.Put(t, s, tc.objects...)
		for _, node := range []string{"a", "b"} {
			if _, ok := state.Get[*corev1.Node](s.View(), state.Key{Name: node}); !ok {
				statetest.Put(t, s, oneCPU(node))
			}
		}
		var got []string
		for i, choice := range FindNodes(s.View(), tc.requests) {
			if len(tc.want[i]) > 1 && strings.Contains(choice.Why, tc.want[i]) {
				choice.Why = tc.want[i]
			}
			got = append(got, choice.Node+choice.Why)
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
