package volumetask

import (
	"context"
	"errors"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

var (
	errTaskGone     = errors.New("the task was cancelled")
	errTaskAdvanced = errors.New("the task is in another step")
)

// task is what the Runner and a worker share.
type task struct {
	cancel context.CancelCauseFunc
	gone   <-chan struct{} // closed by cancel
	stop   podStop         // on the source of a Move

	mu        sync.Mutex
	ref       nodeproto.TaskRef       // guarded by mu
	interrupt context.CancelCauseFunc // ends the work on the current step; may be nil; guarded by mu
	fetched   bool                    // newVolume is known; guarded by mu
	newVolume string                  // the volume that the task stages on this node, or ""; guarded by mu
}

func (t *task) currentRef() nodeproto.TaskRef {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ref
}

func (t *task) setStep(step object.TaskStep) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if step != t.ref.Step && t.interrupt != nil {
		t.interrupt(errTaskAdvanced)
	}
	t.ref.Step = step
}

// beginPhase returns the current step, and a context that ends with it.
func (t *task) beginPhase(ctx context.Context) (context.Context, object.TaskStep) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ctx, t.interrupt = context.WithCancelCause(ctx)
	return ctx, t.ref.Step
}

func (t *task) stagedVolume() (name string, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.newVolume, t.fetched
}

func (t *task) setStagedVolume(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.newVolume, t.fetched = name, true
}
