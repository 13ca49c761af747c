package writes

import (
	"context"
	"testing"
	"testing/synctest"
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

// slowEngine takes that long to find that nothing was written.
type slowEngine time.Duration

func (e slowEngine) HasWritten(ctx context.Context, _ types.UID, _ string, _ time.Time, _ []string) (bool, error) {
	select {
	case <-time.After(time.Duration(e)):
	case <-ctx.Done():
	}
	return false, ctx.Err()
}

func TestBusyHostDoesNotCountAsAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for delay, want := range map[time.Duration]bool{20 * time.Second: false, time.Hour: true} {
			watcher := &writeWatcher{rt: slowEngine(delay)}
			if got := watcher.check(t.Context(), "uid", "id", nil); got != want {
				t.Errorf("after %s, written = %t", delay, got)
			}
		}
	})
}
