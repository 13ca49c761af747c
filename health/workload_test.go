package health

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// inShopTest runs a test on a shop that has been healthy for an hour.
func inShopTest(t *testing.T, test func(t *testing.T, s *shop)) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		time.Sleep(time.Hour)
		test(t, s)
	})
}

func TestP15WorkloadThatLosesItsPodsIsDownImmediately(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.setPods(podIsNotReady, "web-1")
		s.expect(Degraded, "ReplicaSet shop/web has 1 of 2 Pods ready → Pod web-1 is not ready")

		time.Sleep(time.Minute)
		s.setPods(podIsNotReady, "web-0")
		s.expect(Down, "shop.example.com is down → ReplicaSet shop/web has 0 of 2 Pods ready → Pod web-0 is not ready")
		down := time.Now()
		time.Sleep(200 * time.Second)
		if report := s.report(); !report.Since.Equal(down) || report.Command != "mainstay logs web-0 -n shop -c app" {
			t.Errorf("down since %s, want %s; the command is %q", report.Since, down, report.Command)
		}

		s.setPods(podIsReady, "web-0", "web-1")
		s.expect(Healthy)
		if since := s.report().Since; !since.Equal(time.Now()) {
			t.Errorf("healthy since %s, want now", since)
		}
	})
}

func TestP15NewMonitorSeesAnOutageThatBeganEarlier(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.setPods(podIsNotReady, "web-0", "web-1")
		down := time.Now()
		time.Sleep(time.Second)
		s.monitor = NewMonitor(s.store)
		if report := s.report(); report.State != Down || !report.Since.Equal(down) {
			t.Errorf("%s since %s, want Down since %s", report.State, report.Since, down)
		}
	})
}

func TestRolloutIsProgressingUntilItsPodsAreOverdue(t *testing.T) {
	for name, tc := range map[string]struct {
		status func(*corev1.Pod)
		grace  time.Duration
		cause  string
	}{
		"pulling":       {podIsCreating, creationGrace, "Pod web-0 has not started in time"},
		"never ready":   {podIsNotReady, readinessGrace, "Pod web-0 is not ready"},
		"unschedulable": {podIsUnschedulable, schedulingGrace, "Pod web-0 is Pending: 0/2 nodes are available"},
	} {
		t.Run(name, func(t *testing.T) {
			inShopTest(t, func(t *testing.T, s *shop) {
				s.commit("web")
				s.replacePod("web-0", tc.status)
				time.Sleep(tc.grace - time.Second)
				s.expect(Progressing, "ReplicaSet shop/web has 1 of 2 Pods available")
				time.Sleep(time.Second)
				s.expect(Degraded, "ReplicaSet shop/web has 1 of 2 Pods ready → "+tc.cause)
			})
		})
	}
}

func TestStartupProbeExtendsTheTimeToBecomeReady(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		change(s, "web", func(set *appsv1.ReplicaSet) {
			set.Spec.Template.Spec.Containers[0].StartupProbe = &corev1.Probe{PeriodSeconds: 10, FailureThreshold: 60}
		})
		s.replacePod("web-0", podIsNotReady)
		time.Sleep(10 * time.Minute)
		s.expectState(Progressing)
		time.Sleep(readinessGrace)
		s.expectState(Degraded)
	})
}

func TestOnlyPodMayBeReplacedByACommitButNotOtherwise(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.commit("db")
		s.replacePod("db-0", podIsCreating)
		s.expectState(Progressing)
		s.setPods(podIsReady, "db-0")
		s.expect(Healthy)

		s.replacePod("db-0", podIsCreating)
		s.expect(Down, "ReplicaSet shop/db has 0 of 1 Pods ready → Pod db-0 is starting")
	})
}

func TestCrashLoopDoesNotFlap(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.setPods(podIsCrashing, "web-0", "web-1")
		s.expectState(Down)
		s.setPods(podIsReady, "web-0", "web-1")
		s.expect(Healthy) // one crash is no loop

		time.Sleep(90 * time.Second)
		for range 10 {
			s.setPods(podIsCrashing, "web-0", "web-1")
			s.expectState(Down)
			time.Sleep(20 * time.Second)
			s.setPods(podIsReady, "web-0")
			s.expectState(Down)
			s.setPods(podIsReady, "web-1")
			time.Sleep(90 * time.Second)
			s.expect(Down, "shop.example.com keeps going down → "+
				"ReplicaSet shop/web keeps failing, and has recovered only recently → "+
				"Pod web-1 keeps crashing: container app exited with code 1")
		}
		time.Sleep(90 * time.Second)
		s.expect(Healthy)
	})
}

func TestInterruptedWorkloadIsNotDownOnceItRuns(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		interrupt := func() {
			s.replacePod("db-0", podIsCreating)
			s.expectState(Down)
			s.setPods(podIsReady, "db-0")
		}
		interrupt()
		s.expect(Healthy)
		time.Sleep(4 * time.Minute)
		interrupt()
		s.expect(Degraded, "ReplicaSet shop/db runs again, but was interrupted more than once within minutes")
		time.Sleep(minStablePeriod)
		s.expect(Healthy)
	})
}

func TestCommitEndsFlapping(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		for _, status := range []func(*corev1.Pod){podIsCrashing, podIsReady, podIsCrashing} {
			s.setPods(status, "web-0", "web-1")
			s.report()
		}
		s.commit("web")
		s.replacePod("web-0", podIsCreating)
		s.replacePod("web-1", podIsCreating)
		s.expectState(Down)
		s.setPods(podIsReady, "web-0", "web-1")
		s.expect(Healthy)
	})
}

func TestP11FindingsHaveNoContainerOutput(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.setPods(podIsCrashing, "db-0")
		s.setPods(podIsNotReady, "web-0")
		probe := &corev1.Event{ObjectMeta: inShop("probe"), Reason: "Unhealthy"}
		probe.Message = "Readiness probe failed: hunter2"
		change(s, "web-0", func(pod *corev1.Pod) {
			probe.InvolvedObject = corev1.ObjectReference{Name: pod.Name, UID: pod.UID}
		})
		s.report()
		s.create(probe)

		web, _ := s.monitor.Current().Explain(Ref{Kind: "ReplicaSet", Namespace: "shop", Name: "web"}, nil)
		text, err := json.Marshal([]any{s.report(), web})
		if err != nil || strings.Contains(string(text), "hunter2") || !strings.Contains(web.Cause, "probe failed") {
			t.Errorf("%s, %v", text, err)
		}
	})
}

func TestWorkloadThatIsScaledToZeroIsSuspended(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.addApp("old", 0, corev1.PodSpec{})
		s.expect(Healthy, "ReplicaSet shop/old is scaled to zero")
	})
}

func TestNewPodMayWaitForTheRoomOfAnOldOne(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.commit("web")
		s.setPods(func(pod *corev1.Pod) {
			podIsNotReady(pod)
			pod.DeletionTimestamp = new(metav1.Now())
		}, "web-0")
		s.create(s.newPod("web", "web-2", podIsUnschedulable))
		time.Sleep(time.Minute)
		s.expectState(Progressing)
		s.deletePod("web-0")
		s.expectState(Progressing)
		time.Sleep(schedulingGrace)
		s.expectState(Degraded)
	})
}

func TestP15WorkloadWhosePodIsNotReplacedIsDegraded(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.deletePod("web-0")
		s.syncApp("web")
		s.expectState(Progressing)
		time.Sleep(readinessGrace)
		s.expect(Degraded, "ReplicaSet shop/web has 1 of 2 Pods ready")
	})
}

func TestAutoscalingIsNotBlamedOnACommit(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.declare(&appsv1.ReplicaSet{ObjectMeta: inShop("web")}, "05148cb")
		s.expect(Healthy)
		change(s, "web", func(set *appsv1.ReplicaSet) { set.Spec.Replicas = new(int32(3)) })
		s.create(s.newPod("web", "web-2", podIsUnschedulable))
		s.syncApp("web")
		time.Sleep(schedulingGrace)
		s.expect(Degraded, "ReplicaSet shop/web has 2 of 3 Pods ready → Pod web-2 is Pending: 0/2 nodes are available")
	})
}

func TestBarePodMayRestartForANewImage(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		tool := &corev1.Pod{ObjectMeta: inShop("tool")}
		tool.Spec.Containers = []corev1.Container{{Name: "app", Image: "app:1"}}
		podIsReady(tool)
		tool.Status.ContainerStatuses[0].Image = "app:1"
		s.create(tool)
		s.expect(Healthy)

		time.Sleep(time.Hour)
		s.declare(tool, "05148cb")
		change(s, "tool", func(pod *corev1.Pod) { podspec.NewImagesRecord.Set(pod, podspec.Images{"app": {}}) })
		s.expect(Progressing, "Pod tool is being updated") // while the image is pulled
		change(s, "tool", func(pod *corev1.Pod) { pod.Annotations, pod.Spec.Containers[0].Image = nil, "app:2" })
		s.expect(Progressing, "Pod tool is being updated")
		change(s, "tool", podIsNotReady)
		s.expect(Progressing, "Pod tool is being updated")
		time.Sleep(readinessGrace)
		s.expect(Down, "Pod tool is not ready")
	})
}

func TestImageThatCannotBePulledIsOneFindingOfItsWorkload(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		set := &appsv1.StatefulSet{ObjectMeta: inShop("queue")}
		set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "app", Image: "queue:2"}}
		s.create(set)
		change(s, "queue", func(stored *appsv1.StatefulSet) {
			set = stored
			waiting := appsv1.StatefulSetCondition{Type: object.StatefulSetProgressing}
			waiting.Message = object.AwaitingImagesMessage("image queue:2 is not yet on node n1")
			set.Status = appsv1.StatefulSetStatus{ObservedGeneration: set.Generation, Replicas: 1, ReadyReplicas: 1}
			set.Status.Conditions = []appsv1.StatefulSetCondition{waiting}
		})
		old := s.newPod("db", "queue-0", podIsReady)
		old.OwnerReferences[0] = *metav1.NewControllerRef(set, object.KindOf(set).GroupVersionKind)
		s.create(old)
		failPull := func(image string) {
			change(s, "n1", func(node *corev1.Node) {
				failed := corev1.NodeCondition{Type: object.PullCondition, Status: "False", Message: "pull " + image}
				list := corev1.NodeCondition{Type: object.FailedPullsCondition, Status: "True", Message: image}
				node.Status.Conditions = append(readyNode("").Status.Conditions, failed, list)
			})
		}
		failPull("other:1")
		s.expectState(Progressing)
		failPull("queue:2")
		s.expect(Degraded, "StatefulSet shop/queue is failing to roll out, and runs its old Pods: "+
			"image queue:2 is not yet on node n1")
	})
}
