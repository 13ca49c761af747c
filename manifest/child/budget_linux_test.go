package child

import (
	"context"
	"encoding/json"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

func spin(*json.Decoder, *json.Encoder) error {
	for {
		runtime.Gosched()
	}
}

func TestBudgetEndsWorkWhileItRuns(t *testing.T) {
	for name, work := range map[string]func(context.Context){
		"goroutine": func(ctx context.Context) {
			defer MeterCaller(ctx)()
			for ctx.Err() == nil {
				runtime.Gosched()
			}
		},
		"process": func(ctx context.Context) {
			p, err := Start(ctx, Self, "spin", ample)
			if err == nil {
				_ = p.Receive(new(int)) // it returns once the process has ended
			}
		},
	} {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		ctx, cancel := limits.WithBudget(ctx, limits.Budget{Time: 100 * time.Millisecond})
		work(ctx)
		cancel()
		stop()
		if !errors.As(context.Cause(ctx), new(*limits.ExceededError)) {
			t.Errorf("%s ended with %v", name, context.Cause(ctx))
		}
	}
}
