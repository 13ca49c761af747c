package routing

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

func TestDriftIsCorrectedWithoutSpinning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		damaged := wakeup.New()
		var calls atomic.Int32
		var broken atomic.Bool
		apply := func(context.Context, *nodeproto.Network, nodeproto.NetworkChange) error {
			if calls.Add(1); !broken.Load() {
				return nil
			}
			damaged.Send() // it has deleted something before it fails
			return errors.New("no memory")
		}
		s := &fakeServer{}
		startFollower(t, Config{Subscribers: []Subscriber{{Name: "table", Apply: apply, Drifted: damaged}}}, s)
		s.send(fullResponse(5))
		synctest.Wait()
		calls.Store(0)
		damaged <- struct{}{}
		if synctest.Wait(); calls.Load() != 1 {
			t.Errorf("%d calls after damage, want 1", calls.Load())
		}
		broken.Store(true)
		damaged <- struct{}{}
		time.Sleep(3 * repairRetryDelay) // virtual time
		if calls.Load() > 10 {
			t.Errorf("%d calls of a router that fails", calls.Load())
		}
	})
}
