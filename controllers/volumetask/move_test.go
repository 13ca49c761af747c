package volumetask_test

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// wantUntouched checks that a Pod is the same one, and is not terminating.
func (w *world) wantUntouched(pod *corev1.Pod) {
	w.t.Helper()
	if now := w.pod(pod.Name); now == nil || now.UID != pod.UID || now.DeletionTimestamp != nil {
		w.fatalf("Pod %s was stopped", pod.Name)
	}
}

func budget(minAvailable int) *policyv1.PodDisruptionBudget {
	b := &policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "all"}}
	b.Spec.Selector, b.Spec.MinAvailable = &metav1.LabelSelector{}, new(intstr.FromInt(minAvailable))
	return b
}

func (w *world) setBudget(minAvailable int) {
	commit(w, "all", func(b *policyv1.PodDisruptionBudget) { b.Spec = budget(minAvailable).Spec })
}

func TestDrainCopiesBeforeItEvictsAndReleasesTheOldVolume(t *testing.T) {
	w := newWorld(t, database())
	old, pod := w.wantRunning(data, "n1"), w.pod("db-0")
	w.machine("n2").stalled = true
	w.drain("n1")
	w.settle()
	w.wantUntouched(pod)

	w.machine("n2").stalled = false
	w.runUntil(func() bool { return w.claim(data).Spec.VolumeName != old.Name })
	if node := provision.VolumeNode(w.volume(wal)); node != "n2" {
		t.Errorf("the Pod's other claim is on %s when the first one switches", node)
	}
	w.settle()
	moved := w.wantRunning(data, "n2")
	if object.HistoryOf(moved) != old.Name || !volumes.Replaces(moved, old.Name) {
		t.Errorf("annotations = %v, want the history of %s, and that it is replaced", moved.Annotations, old.Name)
	}
	old = get[*corev1.PersistentVolume](w, state.KeyOf(old))
	if _, kept := volumes.KeptUntil(old); !kept || old.Status.Phase != corev1.VolumeReleased {
		t.Errorf("the old volume is %s with %v, want it released and kept", old.Status.Phase, old.Annotations)
	}
	w.wantEvent("VolumeTransferred: Bound to volume " + moved.Name + " on node n2")
}

func TestMoveEvictsAllPodsOfAClaimOrNone(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"), testDeployment("b", "files"), budget(1))
	w.drain("n1")
	w.settle()
	w.wantWaiting("files", "PodDisruptionBudget all")
	if n := len(w.machine("n1").pods); n != 2 {
		t.Fatalf("%d Pods run on n1, want both", n)
	}
	w.setBudget(0)
	w.settle()
	w.wantRunning("files", "n2")
	if n := len(w.machine("n2").pods); n != 2 {
		t.Errorf("%d Pods run on n2, want both", n)
	}
}

func TestP6MoveWaitsForImages(t *testing.T) {
	w := newWorld(t, database())
	pod := w.pod("db-0")
	setImages := func(names ...string) {
		w.update(func(tx *state.Txn) {
			node := get[*corev1.Node](w, state.Key{Name: "n2"}).DeepCopy()
			node.Status.Conditions = append(node.Status.Conditions, corev1.NodeCondition{Type: object.PullCondition})
			node.Status.Images = []corev1.ContainerImage{{Names: names}}
			tx.SetStatus(node)
		})
	}
	setImages()
	w.drain("n1")
	w.settle()
	w.wantWaiting(data, "image db:1 is not yet on node n2")
	w.wantUntouched(pod)
	setImages("db:1")
	w.settle()
	w.wantRunning(data, "n2")
}

func tolerateDrain(seconds *int64) []corev1.Toleration {
	return []corev1.Toleration{{
		Key:               "drain",
		Operator:          corev1.TolerationOpExists,
		Effect:            corev1.TaintEffectNoExecute,
		TolerationSeconds: seconds,
	}}
}

func TestMoveWaitsUntilATolerationEnds(t *testing.T) {
	w := newWorld(t, database(func(set *appsv1.StatefulSet) {
		set.Spec.Template.Spec.Tolerations = tolerateDrain(new(int64(600)))
	}))
	w.drain("n1")
	w.settle()
	w.wantWaiting(data, "tolerates the drain until")
	w.sleep(10 * time.Minute)
	w.settle()
	w.wantRunning(data, "n2")
}

func TestDrainMovesUnusedVolumeUnlessItsWorkloadToleratesIt(t *testing.T) {
	for want, tolerations := range map[string][]corev1.Toleration{"n1": tolerateDrain(nil), "n2": nil} {
		w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
		commit(w, "a", func(d *appsv1.Deployment) {
			d.Spec.Replicas, d.Spec.Template.Spec.Tolerations = new(int32(0)), tolerations
		})
		w.settle()
		w.drain("n1")
		w.settle()
		if node := provision.VolumeNode(w.volume("files")); node != want {
			t.Errorf("with tolerations %v, the volume is on %s, want %s", tolerations, node, want)
		}
	}
}

func TestDrainEvictsAndSaysWhyIfVolumeCannotMove(t *testing.T) {
	for want, prepare := range map[string]func(*world){
		`the annotation mainstay.dev/move: "false"`: func(w *world) {
			commit(w, "files", func(c *corev1.PersistentVolumeClaim) {
				c.Annotations = map[string]string{object.MoveAnnotation: "false"}
			})
		},
		"the agent of node n1 cannot move volumes": func(w *world) {
			w.machine("n1").features = nil
			w.join(w.machine("n1"))
		},
		"uses it too, and stays on node n1": func(w *world) {
			d := testDeployment("b", "files")
			d.Spec.Template.Spec.Tolerations = tolerateDrain(nil)
			w.declare(d)
		},
		"no node fits": func(w *world) {
			w.drain("n2")
			w.machine("n3").features = nil
			w.join(w.machine("n3"))
		},
	} {
		t.Run(want, func(t *testing.T) {
			w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
			prepare(w)
			w.settle()
			w.drain("n1")
			w.settle()
			for _, p := range w.machine("n1").pods {
				if strings.HasPrefix(p.pod.Name, "a-") {
					w.fatalf("Pod %s was not evicted", p.pod.Name)
				}
			}
			if w.transfer("files") != nil {
				w.wantWaiting("files", want)
			} else {
				w.wantEvent(want)
			}
		})
	}
}

func TestRevertOfDrainCancelsMove(t *testing.T) {
	for _, step := range []object.TaskStep{object.StepCopy, object.StepStop, object.StepFinish} {
		t.Run(string(step), func(t *testing.T) {
			w := newWorld(t, database())
			old := w.volume(data)
			w.drain("n1")
			w.reach(data, step)
			if n2 := w.machine("n2"); step == object.StepFinish {
				w.runUntil(func() bool { return len(n2.disks) > 0 }) // published, but not reported
				n2.jobs, n2.stalled = nil, true
			}
			w.undrain("n1")
			w.run(w.runners[len(w.runners)-1])
			w.settle()
			if kept := w.wantRunning(data, "n1"); kept.Name != old.Name || len(w.machine("n2").disks) > 0 {
				t.Errorf("volume = %s, want %s; n2 has %d copies", kept.Name, old.Name, len(w.machine("n2").disks))
			}
		})
	}
}

func TestMoveGivesUpItsDestination(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"down":    func(w *world) { w.machine("n2").crash() },
		"drained": func(w *world) { w.machine("n2").stalled = true; w.drain("n2") },
		"full":    func(w *world) { w.machine("n2").failure = "no space left on device" },
	} {
		for _, step := range []object.TaskStep{object.StepCopy, object.StepFinish} {
			t.Run(name+" in "+string(step), func(t *testing.T) {
				w := newWorld(t, database())
				w.drain("n1")
				w.reach(data, step)
				fault(w)
				w.settle()
				w.sleep(2 * time.Minute)
				w.settle()
				w.wantRunning(data, "n3")
				w.wantRunning(wal, "n3")
			})
		}
	}
}

func TestMoveKeepsPodRunningWhileItsOnlyDestinationIsDown(t *testing.T) {
	w := newWorld(t, database())
	pod := w.pod("db-0")
	w.drain("n3")
	w.drain("n1")
	w.reach(data, object.StepCopy)
	w.machine("n2").crash()
	w.settle()
	w.wantWaiting(data, "node n2 is not ready")
	w.wantUntouched(pod)
	w.join(w.machine("n2"))
	w.settle()
	w.wantRunning(data, "n2")
}

func TestMoveFollowsClaimThatGrows(t *testing.T) {
	w := newWorld(t, database())
	w.machine("n2").stalled = true
	w.drain("n1")
	w.settle()
	edit(w, keyOf(data), func(c *corev1.PersistentVolumeClaim) {
		c.Spec.Resources.Requests[corev1.ResourceStorage] = resource.MustParse("5Gi")
	})
	w.settle()
	if size := w.transfer(data).Spec.NewVolume.Spec.Capacity.Storage().String(); size != "5Gi" {
		t.Errorf("the copy has %s, want 5Gi", size)
	}
}

func TestP13ClaimThatIsDeletedDuringMoveComesBackWithItsData(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
	w.drain("n1")
	w.runUntil(func() bool { return len(w.machine("n2").disks) > 0 })
	w.update(func(tx *state.Txn) { volumes.RemoveClaim(tx, w.claim("files"), w.now()) })
	w.settle()
	w.undrain("n1")
	w.declare(testClaim("files"))
	w.settle()
	w.wantRunning("files", "n1")
}

func TestMoveKeepsCopyIfItsSourceIsLost(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
	w.drain("n1")
	w.runUntil(func() bool { return len(w.machine("n2").disks) > 0 })
	w.machine("n1").crash()
	w.taint("n1", corev1.TaintNodeOutOfService)
	w.run(w.runners[len(w.runners)-1]) // before n2 can report
	w.settle()
	if len(w.machine("n2").disks) != 1 {
		t.Error("the only copy that is left was erased")
	}
}

func TestNewTemplateMovesVolume(t *testing.T) {
	for name, change := range map[string]func(*corev1.PodSpec){
		"selector": func(spec *corev1.PodSpec) { spec.NodeSelector = map[string]string{corev1.LabelHostname: "n3"} },
		"nodeName": func(spec *corev1.PodSpec) { spec.NodeName = "n3" },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, database(), testClaim("files"), testDeployment("a", "files"))
			commit(w, "db", func(set *appsv1.StatefulSet) { change(&set.Spec.Template.Spec) })
			commit(w, "a", func(d *appsv1.Deployment) { change(&d.Spec.Template.Spec) })
			if podcontrol.AwaitedCopy(w.store.View(), w.pod("db-0")) == "" {
				t.Error("the rollout need not wait for the copy")
			}
			w.settle()
			w.wantRunning(data, "n3")
			w.wantRunning("files", "n3")
		})
	}
}

func TestVolumeStaysIfOnlyItsNodeChanges(t *testing.T) {
	w := newWorld(t, database(func(set *appsv1.StatefulSet) {
		set.Spec.Template.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "n1"}
	}))
	pod := w.pod("db-0")
	commit(w, "n1", func(node *corev1.Node) {
		node.Labels, node.Spec.Unschedulable = nil, true
		node.Spec.Taints = []corev1.Taint{{Key: "new", Effect: corev1.TaintEffectNoSchedule}}
	})
	w.settle()
	w.wantUntouched(pod)
	w.wantRunning(data, "n1")
}

func TestMoveEvictsNoPodWhileItsCopyFails(t *testing.T) {
	w := newWorld(t, database(), budget(1))
	pod := w.pod("db-0")
	w.drain("n1")
	w.settle()
	for _, j := range w.machine("n2").jobs {
		j.status.Error = "no space left on device"
	}
	w.machine("n2").report()
	w.setBudget(0)
	w.settle()
	w.wantWaiting(data, "no space left on device")
	w.wantUntouched(pod)
}

func TestPendingPodOfDaemonSetMovesNoVolume(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
	commit(w, "a", func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(0)) })
	w.settle()
	set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "logs", UID: "logs"}}
	set.Spec.Template = testTemplate("logs", "files")
	pod := podcontrol.FromTemplate(&set.Spec.Template, set)
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "n2"} // as the DaemonSet pins it
	w.declare(set, pod)
	w.settle()
	if node := provision.VolumeNode(w.volume("files")); node != "n1" {
		t.Errorf("the volume is on %s, want n1", node)
	}
}

func TestPendingPodMovesVolume(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
	template := testTemplate("task", "files")
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "task"}, Spec: template.Spec}
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "n3"}
	w.declare(pod)
	w.settle()
	w.wantRunning("files", "n1") // It does not disturb a Pod that runs.
	w.wantEvent("uses it too")

	commit(w, "a", func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(0)) })
	w.settle()
	w.wantRunning("files", "n3")
}

func TestVolumesOfAPodReuniteAfterRebuildHasSplitThem(t *testing.T) {
	for drained, want := range map[string]string{"": "", "n1": "n2", "n2": "n1"} {
		w := newWorld(t, database())
		w.sleep(time.Hour)
		w.drain("n1")
		w.reach(wal, object.StepFinish)
		w.runUntil(func() bool { return len(w.machine("n2").disks) == 2 })
		delete(w.machine("n2").disks, w.transfer(wal).Spec.NewVolume.Name) // as if it were not published yet
		drainOnly(w, drained)
		w.crashAndRebuild("n1", "n2", "n3")
		w.sleep(time.Minute)
		w.settle()
		if drained == "" { // both were adopted in the same second
			want = provision.VolumeNode(w.volume(data))
		}
		w.wantRunning(data, want)
		w.wantRunning(wal, want)
	}
}
