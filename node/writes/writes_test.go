package writes

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// busyEngine does not respond in time about a container that it is starting.
type busyEngine struct{ container *runtime.Container }

func (e busyEngine) HasWritten(context.Context, types.UID, string, time.Time, []string) (bool, error) {
	if e.container.State == runtime.Created {
		return false, context.DeadlineExceeded
	}
	return false, nil
}

func TestP18SlowStartDoesNotCountAsAWrite(t *testing.T) {
	now := time.Now()
	path := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/srv"}}
	app := corev1.Container{Name: "app", VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}}
	spec := corev1.PodSpec{
		Volumes:    []corev1.Volume{{Name: "data", VolumeSource: path}},
		Containers: []corev1.Container{app},
	}
	container := &runtime.Container{Name: "app", State: runtime.Created, Created: now}
	pod := &hook.PodState{
		Pod:        &corev1.Pod{Spec: spec},
		Now:        now,
		StartTime:  now,
		LastStatus: &corev1.PodStatus{},
		Instances:  []hook.Instance{{Container: container, Spec: &app, ExitedAt: now}},
	}
	watcher := &writeWatcher{rt: busyEngine{container}}
	watcher.AddToStatus(t.Context(), pod, &hook.Status{})

	container.State = runtime.Exited
	pod.Instances[0].ExitedAt = now.Add(time.Second)
	status := &hook.Status{}
	watcher.AddToStatus(t.Context(), pod, status)
	if got := status.Conditions; len(got) != 1 || got[0].Status != corev1.ConditionFalse {
		t.Errorf("conditions = %v, want one that is False", got)
	}
}
