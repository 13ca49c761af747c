package lookup

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestLogsPrefersAReadyPod(t *testing.T) {
	newest, ready := crashing("new"), readyPod("default", "old")
	newest.CreationTimestamp.Time = testNow
	if compareForLogs(ready, newest) >= 0 || compareForLogs(crashing("a"), unschedulable("b")) >= 0 {
		t.Error("a Ready Pod must come before one that is not, and a running one before one that waits")
	}
}

// fiveHoursAgo is when all fixtures were created. Their age is printed as 5h even if a test takes minutes.
func fiveHoursAgo() metav1.Time { return metav1.NewTime(time.Now().Add(-5 * time.Hour)) }

func meta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, CreationTimestamp: fiveHoursAgo()}
}

func readyPod(namespace, name string) *corev1.Pod {
	requests := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m")}
	web := corev1.Container{
		Name:      "web",
		Image:     "web:1",
		Resources: corev1.ResourceRequirements{Requests: requests},
	}
	running := corev1.ContainerStatus{
		Name:  "web",
		Ready: true,
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}
	return &corev1.Pod{
		ObjectMeta: meta(namespace, name),
		Spec:       corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{web}},
		Status: corev1.PodStatus{
			Phase:             corev1.PodRunning,
			PodIP:             "10.244.0.7",
			Conditions:        []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
			ContainerStatuses: []corev1.ContainerStatus{running},
		},
	}
}

var testNow = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)

func crashing(name string) *corev1.Pod {
	p := readyPod("default", name)
	p.Status.Conditions[0].Status = corev1.ConditionFalse
	waiting := &corev1.ContainerStateWaiting{
		Reason:  "CrashLoopBackOff",
		Message: "back-off 40s restarting failed container",
	}
	p.Status.ContainerStatuses[0] = corev1.ContainerStatus{
		Name:                 "web",
		RestartCount:         3,
		State:                corev1.ContainerState{Waiting: waiting},
		LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137}},
	}
	return p
}

func unschedulable(name string) *corev1.Pod {
	p := readyPod("default", name)
	p.Spec.NodeName = ""
	scheduled := corev1.PodCondition{
		Type:    corev1.PodScheduled,
		Status:  corev1.ConditionFalse,
		Reason:  "Unschedulable",
		Message: "0/2 nodes are available: 2 Insufficient cpu.",
	}
	p.Status = corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{scheduled}}
	return p
}
