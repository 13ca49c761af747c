// Package successors starts the sandbox of a Pod's successor while its image is being built or pulled, so that clients
// need not wait for that later. Start at Feature, and at Handover.
package successors

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// keepUnannounced is how long a sandbox outlasts its announcement, which ends shortly before its Pod arrives.
const keepUnannounced = 10 * time.Second

type preparer struct {
	*hook.Node
	rt        runtime.Preparer
	announced atomic.Pointer[[]nodeproto.Successor] // nil until a server has responded
	changed   wakeup.Signal
}

// Feature returns the feature.
func Feature(node *hook.Node, rt runtime.Preparer) hook.Feature {
	p := &preparer{Node: node, rt: rt, changed: wakeup.New()}
	return hook.Feature{Tasks: []hook.Task{p.run}, Servers: hook.Servers{Response: p.observe}}
}

func (p *preparer) observe(resp *nodeproto.PodsResponse) {
	before := p.announced.Swap(new(resp.Successors))
	if before == nil || !slices.Equal(*before, resp.Successors) {
		p.changed.Send()
	}
}

func (p *preparer) run(ctx context.Context) error {
	var keep []types.UID
	var cleanup <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.changed:
			keep = nil
			for _, next := range *p.announced.Load() {
				p.prepare(ctx, next)
				keep = append(keep, next.UID)
			}
			cleanup = time.After(keepUnannounced)
		case <-cleanup:
			if err := p.rt.RemoveSpareSandboxes(ctx, keep); err != nil {
				p.Log.Debug("cannot remove spare sandboxes; retrying", "err", err)
				cleanup = time.After(keepUnannounced)
			}
		}
	}
}

// prepare assumes that a successor needs the same kind of sandbox as the Pod that it replaces.
func (p *preparer) prepare(ctx context.Context, next nodeproto.Successor) {
	old, ok := p.Pod(next.Replaces)
	if !ok {
		return
	}
	expected := *old.Pod
	expected.Name, expected.UID = next.Name, next.UID
	owner := metav1.OwnerReference{Kind: "ReplicaSet", Name: next.ReplicaSet, Controller: new(true)}
	expected.OwnerReferences = []metav1.OwnerReference{owner}
	if err := p.rt.PrepareSandbox(ctx, &expected); err != nil {
		p.LogFor(&expected).Debug("cannot prepare a sandbox", "err", err)
	}
}
