package podstatus_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

func TestTerminatingSetsTheDeadlineOnlyOnce(t *testing.T) {
	now := time.Date(2030, 1, 1, 12, 0, 0, 900_000_000, time.UTC)
	for name, tc := range map[string]struct {
		grace *int64
		want  int64
	}{
		"not set":    {nil, 30},
		"0 seconds":  {new(int64(0)), 0},
		"90 seconds": {new(int64(90)), 90},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{TerminationGracePeriodSeconds: tc.grace}}
		terminating := podstatus.MarkTerminating(pod, now)
		deadline := time.Date(2030, 1, 1, 12, 0, int(tc.want), 0, time.UTC)
		grace := *terminating.DeletionGracePeriodSeconds
		if !terminating.DeletionTimestamp.Time.Equal(deadline) || grace != tc.want {
			t.Errorf("%s: deadline %v, grace period %d; want %v, %d",
				name, terminating.DeletionTimestamp, grace, deadline, tc.want)
		}
		if pod.DeletionTimestamp != nil {
			t.Errorf("%s: the original Pod was modified", name)
		}
		if again := podstatus.MarkTerminating(terminating, now.Add(time.Hour)); again != terminating {
			t.Errorf("%s: a second deletion moves the deadline to %v", name, again.DeletionTimestamp)
		}
	}
}
