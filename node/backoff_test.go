package node

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestBackoff(t *testing.T) {
	b := restartBackoff{}
	var waits []time.Duration
	for range 8 {
		waits = append(waits, b.delayAfter(0)/time.Second)
		b = kubernetesRestarts.next(b, 0)
	}
	if diff := cmp.Diff([]time.Duration{0, 10, 20, 40, 80, 160, 300, 300}, waits); diff != "" {
		t.Errorf("waits in seconds (-want +got):\n%s", diff)
	}
	if got := b.delayAfter(backoffResetAfter); got != 0 {
		t.Errorf("after a long run it waits %s, want 0", got)
	}
	if got := kubernetesRestarts.next(b, backoffResetAfter); got.Delay != runtime.ContainerBackoff.First {
		t.Errorf("the crash after that waits %s, want %s", got.Delay, runtime.ContainerBackoff.First)
	}
}

func TestBackoffOfDockerEndsAtAMinuteAndResetsAfterTenSeconds(t *testing.T) {
	b := restartBackoff{}
	var waits []int64
	for range 12 {
		waits = append(waits, b.delayAfter(9*time.Second).Milliseconds())
		b = dockerRestarts.next(b, 9*time.Second)
	}
	want := []int64{0, 200, 400, 800, 1600, 3200, 6400, 12800, 25600, 51200, 60000, 60000}
	if diff := cmp.Diff(want, waits); diff != "" {
		t.Errorf("waits in milliseconds (-want +got):\n%s", diff)
	}
	if got := b.delayAfter(10 * time.Second); got != 0 {
		t.Errorf("after a run of ten seconds it waits %s, want 0", got)
	}
}

func TestBackoffIsRestoredFromAttempts(t *testing.T) {
	for name, tc := range map[string]struct {
		gap, want time.Duration
	}{
		"no gap":  {gap: 0, want: 10 * time.Second},
		"10s":     {gap: 10 * time.Second, want: 20 * time.Second},
		"11s":     {gap: 11 * time.Second, want: 20 * time.Second},
		"161s":    {gap: 161 * time.Second, want: 300 * time.Second},
		"an hour": {gap: time.Hour, want: 300 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			previous := &containerInstance{Container: runtime.Container{Finished: t0}}
			latest := &containerInstance{Container: runtime.Container{Attempt: 1, Started: t0.Add(tc.gap)}}
			if got := kubernetesRestarts.restore(previous, latest).Delay; got != tc.want {
				t.Errorf("back-off = %s, want %s", got, tc.want)
			}
		})
	}
	if got := kubernetesRestarts.restore(nil, &containerInstance{}).Delay; got != 0 {
		t.Errorf("back-off of a first instance = %s, want 0", got)
	}
	second := &containerInstance{Container: runtime.Container{Attempt: 1, Started: t0}}
	if got := kubernetesRestarts.restore(nil, second).Delay; got != runtime.ContainerBackoff.First {
		t.Errorf("back-off after an instance that is unknown = %s, want %s", got, runtime.ContainerBackoff.First)
	}
}
