package node

import (
	"context"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// deliver hands a look to the workers, and starts a worker for each Pod that has none yet.
func (a *agent) deliver(ctx context.Context, l look) {
	a.noteEngine(l.Err)
	if l.Err != nil {
		a.cfg.Log.Debug("look at the engine", "err", l.Err)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	shown := make(map[types.UID]bool, len(l.Pods))
	for _, p := range l.Pods {
		uid := p.Pod.UID
		shown[uid] = true
		w := a.workers[uid]
		_, known := a.have[uid] // known but no worker: removed, and no server has been told yet
		switch {
		case w != nil:
			w.see(l.Number, p)
		case known || l.Number < a.buried[uid]:
		case p.Sandbox.ID == "" && len(p.Containers) == 0:
			a.sweep(ctx, uid)
		default:
			a.employ(ctx, newAdopter(a.tools, l.Number, p))
		}
	}
	for uid, w := range a.workers {
		if !shown[uid] {
			w.see(l.Number, runtime.Pod{})
		}
	}
	maps.DeleteFunc(a.buried, func(_ types.UID, n uint64) bool { return l.Number >= n })
}

// ended tells a Pod's worker that a container has ended. shown is the first look that shows it.
func (a *agent) ended(e runtime.Event, shown uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if w := a.workers[e.UID]; w != nil {
		w.post(func(in *inbox) { in.ended = append(in.ended, end{id: e.Ended, shown: shown}) })
	}
}

// sweep removes the files of a Pod that has no containers left, once a server has said which Pods it wants here. The
// caller holds mu.
func (a *agent) sweep(ctx context.Context, uid types.UID) {
	if !a.heard || a.swept[uid] {
		return
	}
	a.swept[uid] = true
	a.group.Go(func() error {
		if err := a.cfg.Runtime.RemovePod(ctx, uid); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("files of a pod that is gone cannot be removed", "uid", uid, "err", err)
		}
		return nil
	})
}

// employ starts a worker. The caller holds mu.
func (a *agent) employ(ctx context.Context, w *worker) {
	a.workers[w.ref.UID] = w
	w.known.evict(a.tools.ledger.eviction(w.ref.UID))
	a.tools.ledger.arrive(imagesOf(w.desired.Pod))
	a.tools.files.Add(w.desired.Pod)
	if _, known := a.have[w.ref.UID]; !known {
		a.have[w.ref.UID] = ""
	}
	a.tools.metrics.pods.Set(float64(len(a.workers)))
	a.group.Go(func() error {
		w.run(ctx)
		if ctx.Err() == nil {
			a.buryPod(w)
		}
		return nil
	})
}

// buryPod forgets the worker of a removed Pod. If a server asked for the removal, the reporter keeps reporting it until
// the server acknowledges it.
func (a *agent) buryPod(w *worker) {
	a.mu.Lock()
	delete(a.workers, w.ref.UID)
	a.tools.routes.EndLocal(w.ref.UID)
	a.tools.metrics.pods.Set(float64(len(a.workers)))
	a.buried[w.ref.UID] = a.tools.looker.fence()
	if w.desired.Gone {
		delete(a.have, w.ref.UID)
	}
	a.mu.Unlock()
	a.tools.files.Remove(w.ref.UID)
	a.tools.ledger.forget(func(uid types.UID) bool { return uid == w.ref.UID })
	a.cfg.Log.Info("pod removed", "pod", w.ref.Namespace+"/"+w.ref.Name, "uid", w.ref.UID)
	if w.desired.Gone {
		a.tools.reporter.forget(w.ref.UID)
		return
	}
	if object.Uncounted(w.desired.Pod) {
		a.tools.reporter.setOutcome(link.PodStatus{PodRef: w.ref, Status: w.known.Last})
	}
	a.tools.reporter.remove(w.ref)
}

// acknowledged forgets a Pod whose removal a server has acknowledged.
func (a *agent) acknowledged(uid types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.workers[uid] == nil {
		delete(a.have, uid)
	}
}

// all returns the workers, ordered by the uid of their Pods.
func (a *agent) all() []*worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := make([]*worker, 0, len(a.workers))
	for _, uid := range slices.Sorted(maps.Keys(a.workers)) {
		list = append(list, a.workers[uid])
	}
	return list
}
