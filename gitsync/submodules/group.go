package submodules

import (
	"context"
	"maps"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Task is the work for one branch of one submodule. It runs until ctx is done. The pin has no commits.
type Task func(ctx context.Context, pin object.Pin, wake chan struct{})

// Group runs a Task for each followed submodule, so that one slow host delays no other. The zero value is ready to use.
type Group struct {
	// OnChange is called when another revision has become active. It may be nil.
	OnChange func(state.Reader)

	mu      sync.Mutex
	members map[object.Pin]member // guarded by mu
}

type member struct {
	wake   chan struct{} // capacity 1: a token, not a queue
	cancel context.CancelFunc
}

// Run starts and stops tasks as the active revision changes, until ctx is done.
func (g *Group) Run(ctx context.Context, store *state.Store, task Task) error {
	var running sync.WaitGroup
	defer running.Wait()
	defer g.sync(nil, nil)
	start := func(pin object.Pin) member {
		ctx, cancel := context.WithCancel(ctx)
		m := member{make(chan struct{}, 1), cancel}
		running.Go(func() { task(ctx, pin, m.wake) })
		return m
	}
	seen := &object.Revision{}
	hasChanged := func(r state.Reader) bool {
		if cluster := tables.Cluster(r); cluster == nil || len(cluster.Status.Followed) == 0 {
			return len(seen.Spec.Pins) > 0
		}
		return tables.LatestRevision(r).Spec.Sequence != seen.Spec.Sequence
	}
	for {
		if err := store.Await(ctx, hasChanged); err != nil {
			return err
		}
		view := store.View()
		seen = tables.LatestRevision(view)
		g.sync(seen.Spec.Pins, start)
		if g.OnChange != nil {
			g.OnChange(view)
		}
	}
}

func (g *Group) sync(pins []object.Pin, start func(object.Pin) member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.members
	g.members = map[object.Pin]member{}
	for _, pin := range pins {
		pin.Commit, pin.Gitlink = "", ""
		m, isRunning := old[pin]
		if !isRunning {
			m = start(pin)
		}
		g.members[pin] = m
		delete(old, pin)
	}
	for _, m := range old {
		m.cancel()
	}
}

// WakeAll wakes every task.
func (g *Group) WakeAll() { g.Wake(func(string) bool { return true }) }

// Wake wakes the tasks of some submodules. It does not block.
func (g *Group) Wake(isDue func(submodule string) bool) {
	g.mu.Lock()
	members := maps.Clone(g.members)
	g.mu.Unlock()
	for pin, m := range members {
		if isDue(pin.Name()) {
			wakeup.Send(m.wake)
		}
	}
}
