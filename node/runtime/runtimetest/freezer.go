package runtimetest

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Freeze implements runtime.Engine. The end of a freeze is recorded as a call of "Thaw".
func (f *Fake) Freeze(ctx context.Context, claim types.NamespacedName, limit time.Duration) (func() error, error) {
	suspend := func(ctx context.Context, _ []string) (func() error, error) {
		resume := func() error { return f.recordCall(context.WithoutCancel(ctx), Call{Method: "Thaw"}) }
		return resume, f.recordCall(ctx, Call{Method: "Freeze"})
	}
	return f.freezes.Freeze(ctx, claim, limit, runtime.FreezeBackend{Pods: f.Pods, Suspend: suspend})
}

// FrozenSince implements runtime.Engine.
func (f *Fake) FrozenSince(id string, since time.Time) bool { return f.freezes.FrozenSince(id, since) }
