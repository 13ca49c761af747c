package runtime

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestFreezesAndStartsOfOneClaimTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Volumes: make([]corev1.Volume, 1)}}
		pod.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
		backend := FreezeBackend{
			Pods:    func(context.Context) ([]Pod, error) { return nil, nil },
			Suspend: func(context.Context, []string) (func() error, error) { return func() error { return nil }, nil },
		}
		var gate FreezeGate
		start := time.Now()
		endStart, _ := gate.BeginStart(t.Context(), pod)
		time.AfterFunc(time.Second, endStart)
		_, err := gate.Freeze(t.Context(), types.NamespacedName{Name: "data"}, time.Minute, backend)
		if err != nil || time.Since(start) != time.Second {
			t.Errorf("the freeze began after %s: %v", time.Since(start), err)
		}
		_, err = gate.BeginStart(t.Context(), pod)
		if err != nil || time.Since(start) != time.Second+time.Minute {
			t.Errorf("the next start began after %s: %v", time.Since(start), err)
		}
	})
}

func TestFreezeCoversOneOffContainers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Volumes: make([]corev1.Volume, 1)}}
		pod.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
		var suspended []string
		backend := FreezeBackend{
			Pods: func(context.Context) ([]Pod, error) {
				return []Pod{{Pod: pod}, {Pod: &corev1.Pod{}}}, nil
			},
			SessionContainers: func(context.Context, types.UID) ([]string, error) { return []string{"task"}, nil },
			Suspend: func(_ context.Context, ids []string) (func() error, error) {
				suspended = ids
				return func() error { return nil }, nil
			},
		}
		var gate FreezeGate
		start := time.Now()
		_, err := gate.Freeze(t.Context(), types.NamespacedName{Name: "data"}, time.Minute, backend)
		if err != nil || !slices.Equal(suspended, []string{"task"}) {
			t.Errorf("suspended %q: %v", suspended, err)
		}
		_, err = gate.BeginStart(t.Context(), nil)
		if err != nil || time.Since(start) != time.Minute {
			t.Errorf("the next one started after %s: %v", time.Since(start), err)
		}
	})
}
