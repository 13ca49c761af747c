package engine

import (
	"testing"
	"time"
)

func TestOnlyABusyControllerCoolsDownAfterAFastReconcile(t *testing.T) {
	for _, tc := range []struct{ took, usual, busy time.Duration }{
		{0, 0, 0},
		{100 * time.Microsecond, 0, 5 * time.Millisecond},
		{time.Millisecond, 0, 25 * time.Millisecond},
		{10 * time.Millisecond, 90 * time.Millisecond, 90 * time.Millisecond},
	} {
		usual, busy := Controller{}.cooldown(tc.took), Controller{Busy: true}.cooldown(tc.took)
		if usual != tc.usual || busy != tc.busy {
			t.Errorf("after %s: %s and %s if busy, want %s and %s", tc.took, usual, busy, tc.usual, tc.busy)
		}
	}
}
