package wakeup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSignalHoldsOneToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s := New()
		s.Send()
		s.Send()
		if !s.Wait(ctx) {
			t.Error("Wait missed the signal")
		}
		if !s.WaitOr(ctx, time.After(time.Second)) {
			t.Error("WaitOr missed the timer")
		}
		if s.Wait(ctx) {
			t.Error("two sends woke the goroutine twice")
		}
	})
}

func TestEveryStopsAfterTheRunningCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		finished := 0
		stop := Every(t.Context(), time.Minute, func() {
			time.Sleep(10 * time.Second)
			finished++
		})
		time.Sleep(135 * time.Second) // the second call is running
		stop()
		if finished != 2 {
			t.Errorf("%d calls have finished, want 2", finished)
		}
	})
}
