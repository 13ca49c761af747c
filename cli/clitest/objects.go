// Package clitest has the objects, reports and terminals that the tests of several commands share.
package clitest

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// FiveHoursAgo is when all fixtures were created. Their age is printed as 5h even if a test takes minutes.
func FiveHoursAgo() metav1.Time { return metav1.NewTime(time.Now().Add(-5 * time.Hour)) }

// Meta returns the metadata of a fixture.
func Meta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, CreationTimestamp: FiveHoursAgo()}
}

// ReadyPod returns a Pod with one container on the node n1.
func ReadyPod(namespace, name string) *corev1.Pod {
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
		ObjectMeta: Meta(namespace, name),
		Spec:       corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{web}},
		Status: corev1.PodStatus{
			Phase:             corev1.PodRunning,
			PodIP:             "10.244.0.7",
			Conditions:        []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
			ContainerStatuses: []corev1.ContainerStatus{running},
		},
	}
}

// Crashing returns a Pod that keeps restarting.
func Crashing(name string) *corev1.Pod {
	p := ReadyPod("default", name)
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

// Unschedulable returns a Pod that fits on no node.
func Unschedulable(name string) *corev1.Pod {
	p := ReadyPod("default", name)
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

// EchoPod returns a Pod with the port echo.
func EchoPod() *corev1.Pod {
	ports := []corev1.ContainerPort{{Name: "echo", ContainerPort: runtimetest.EchoPort}}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web", UID: "u1"},
		Spec:       corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Name: "app", Ports: ports}}},
	}
}

// Owned gives an object a controller.
func Owned[T object.Object](o T, kind, apiVersion, name, uid string) T {
	yes := true
	o.SetOwnerReferences([]metav1.OwnerReference{{
		APIVersion: apiVersion,
		Kind:       kind,
		Name:       name,
		UID:        types.UID(uid),
		Controller: &yes,
	}})
	return o
}

// Deployment returns one whose rollout has updated all replicas.
func Deployment(name string, want, ready int32) *appsv1.Deployment {
	labels := map[string]string{"app": name}
	d := &appsv1.Deployment{
		ObjectMeta: Meta("default", name),
		Spec: appsv1.DeploymentSpec{
			Replicas: &want,
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "web", Image: "web:1"}}},
			},
		},
		Status: appsv1.DeploymentStatus{
			ObservedGeneration: 1,
			Replicas:           want,
			UpdatedReplicas:    want,
			ReadyReplicas:      ready,
			AvailableReplicas:  ready,
		},
	}
	d.UID = types.UID("uid-" + name)
	return d
}

// ReplicaSet returns a ReplicaSet with the UID uid-rs.
func ReplicaSet(name string) *appsv1.ReplicaSet {
	d := Deployment(name, 1, 1)
	set := &appsv1.ReplicaSet{
		ObjectMeta: Meta("default", name),
		Spec: appsv1.ReplicaSetSpec{
			Replicas: d.Spec.Replicas,
			Selector: d.Spec.Selector,
			Template: d.Spec.Template,
		},
	}
	set.UID = "uid-rs"
	return set
}

// FinishedJob returns a Job with the given outcome, and its Pod.
func FinishedJob(name string, outcome batchv1.JobConditionType) (*batchv1.Job, *corev1.Pod) {
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID(name)}}
	job.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{batchv1.ControllerUidLabel: name}}
	job.Status.Conditions = []batchv1.JobCondition{{Type: outcome, Status: corev1.ConditionTrue, Message: "why"}}
	pod := Owned(ReadyPod("default", name+"-x"), "Job", "batch/v1", name, name)
	pod.OwnerReferences[0].UID = job.UID
	pod.Labels = object.GeneratedJobLabels(job)
	pod.Labels[object.JobHashLabel] = "1"
	pod.Status.Phase, pod.Status.Conditions = corev1.PodFailed, nil
	if outcome == batchv1.JobComplete {
		job.Status.Succeeded, pod.Status.Phase = 1, corev1.PodSucceeded
	}
	return job, pod
}

// Node returns a ready node with two cores.
func Node(name string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: Meta("", name)}
	n.Status.Allocatable = corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("2"),
		corev1.ResourceMemory: resource.MustParse("4Gi"),
		corev1.ResourcePods:   resource.MustParse("110"),
	}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	return n
}

// Event returns one about a Pod.
func Event(name, pod, kind string, ago time.Duration) *corev1.Event {
	e := &corev1.Event{
		ObjectMeta:     Meta("default", name),
		Type:           kind,
		Reason:         "Because",
		Message:        "message of " + name,
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: "default", Name: pod},
	}
	e.LastTimestamp.Time = time.Now().Add(-ago)
	return e
}

// VolumeFor returns the volume of a claim.
func VolumeFor(claim, node string, phase corev1.PersistentVolumePhase, until string) *corev1.PersistentVolume {
	v := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v-" + claim}}
	if until != "" {
		v.Annotations = map[string]string{provision.KeptUntilAnnotation: until}
	}
	v.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("2Gi")}
	v.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: claim}
	if node != "" {
		v.Spec.NodeAffinity = provision.VolumeAffinityFor(node)
	}
	v.Status.Phase = phase
	return v
}
