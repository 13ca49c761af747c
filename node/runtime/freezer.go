package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// Freezer suspends Pods for a moment, so that their files can be copied as of one instant.
type Freezer interface {
	// Freeze suspends all containers of the Pods that use a claim. They stay listed as Running. Until thaw is called,
	// starts and stops of these Pods' containers wait, and so do commands in them. After limit, or if this process
	// dies, the containers resume by themselves.
	//
	// thaw may be called repeatedly. Its error is ErrThawed if a container has resumed earlier.
	Freeze(ctx context.Context, claim types.NamespacedName, limit time.Duration) (thaw func() error, err error)
	// FrozenSince reports whether a container has been frozen at any time since a moment of the last hour.
	FrozenSince(id string, since time.Time) bool
}

// ErrThawed is returned by the function that ends a freeze.
var ErrThawed = errors.New("the containers resumed too early")

// FreezeBackend is what differs between Freezers.
type FreezeBackend struct {
	Pods func(context.Context) ([]Pod, error)
	// SessionContainers returns the IDs of a Pod's one-off and debug containers. It may be nil.
	SessionContainers func(context.Context, types.UID) ([]string, error)
	Suspend           func(ctx context.Context, ids []string) (resume func() error, err error)
}

// FreezeGate orders freezes and the other operations on containers, for a Freezer. There is one freeze at a time. The
// zero value is ready to use.
type FreezeGate struct {
	mu       sync.Mutex
	claim    types.NamespacedName // of the current freeze, or zero; guarded by mu
	frozen   []string             // container IDs; guarded by mu
	thawed   map[string]time.Time // by container ID; guarded by mu
	starting []*corev1.Pod        // one for each start that is under way; guarded by mu
	changed  chan struct{}        // closed at the next change; nil if nobody waits; guarded by mu
}

// Freeze does the work of Freezer.Freeze.
func (g *FreezeGate) Freeze(
	ctx context.Context, claim types.NamespacedName, limit time.Duration, backend FreezeBackend,
) (thaw func() error, err error) {
	usesClaim := func(pod *corev1.Pod) bool { return pod == nil || provision.UsesClaim(pod, claim) }
	err = g.await(ctx, func() bool {
		isFree := g.claim.Name == "" && !slices.ContainsFunc(g.starting, usesClaim)
		if isFree {
			g.claim = claim
		}
		return isFree
	})
	if err != nil {
		return nil, err
	}
	resume, err := g.suspend(ctx, claim, backend)
	if err != nil {
		g.endFreeze()
		return nil, err
	}
	end := sync.OnceValue(func() error {
		defer g.endFreeze()
		return resume()
	})
	timer := time.AfterFunc(limit, func() { _ = end() }) // thaw returns the error
	return sync.OnceValue(func() error {
		if !timer.Stop() {
			return cmp.Or(end(), ErrThawed)
		}
		return end()
	}), nil
}

func (g *FreezeGate) suspend(
	ctx context.Context, claim types.NamespacedName, backend FreezeBackend,
) (resume func() error, err error) {
	pods, err := backend.Pods(ctx)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, pod := range pods {
		if !provision.UsesClaim(pod.Pod, claim) {
			continue
		}
		for _, c := range pod.Containers {
			switch c.State {
			case Running:
				ids = append(ids, c.ID)
			case Paused: // it is about to be resumed
				return nil, fmt.Errorf("container %s of Pod %s was paused manually", c.Name, pod.Pod.Name)
			}
		}
		if backend.SessionContainers != nil {
			more, err := backend.SessionContainers(ctx, pod.Pod.UID)
			if err != nil {
				return nil, err
			}
			ids = append(ids, more...)
		}
	}
	g.update(func() { g.frozen = ids })
	return backend.Suspend(ctx, ids)
}

func (g *FreezeGate) endFreeze() {
	g.update(func() {
		if g.thawed == nil {
			g.thawed = map[string]time.Time{}
		}
		maps.DeleteFunc(g.thawed, func(_ string, at time.Time) bool { return time.Since(at) > time.Hour })
		for _, id := range g.frozen {
			g.thawed[id] = time.Now()
		}
		g.claim, g.frozen = types.NamespacedName{}, nil
	})
}

// FrozenSince does the work of Freezer.FrozenSince.
func (g *FreezeGate) FrozenSince(id string, since time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Contains(g.frozen, id) || g.thawed[id].After(since)
}

// AwaitThaw waits until a container is not frozen.
func (g *FreezeGate) AwaitThaw(ctx context.Context, id string) error {
	return g.await(ctx, func() bool { return !slices.Contains(g.frozen, id) })
}

// BeginStart waits until no claim of a Pod is frozen, and delays new freezes of its claims until end is called.
// A nil Pod stands for one that may use any claim.
func (g *FreezeGate) BeginStart(ctx context.Context, pod *corev1.Pod) (end func(), err error) {
	err = g.await(ctx, func() bool {
		if g.claim.Name != "" && (pod == nil || provision.UsesClaim(pod, g.claim)) {
			return false
		}
		g.starting = append(g.starting, pod)
		return true
	})
	if err != nil {
		return nil, err
	}
	return func() {
		g.update(func() {
			i := slices.Index(g.starting, pod)
			g.starting = slices.Delete(g.starting, i, i+1)
		})
	}, nil
}

// await calls try with mu held, and again after each update until it returns true.
func (g *FreezeGate) await(ctx context.Context, try func() bool) error {
	for {
		g.mu.Lock()
		if try() {
			g.mu.Unlock()
			return nil
		}
		if g.changed == nil {
			g.changed = make(chan struct{})
		}
		changed := g.changed
		g.mu.Unlock()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
		}
	}
}

func (g *FreezeGate) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change()
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}
