package node

import (
	"context"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// dispatchRelist hands a relist to the workers, and starts a worker for each Pod that has none yet.
func (a *agent) dispatchRelist(ctx context.Context, relist relistResult) {
	a.recordEngineHealth(relist.Err)
	if relist.Err != nil {
		a.cfg.Log.Debug("relist failed", "err", relist.Err)
		return
	}
	defer a.deps.hooks.relisted(relist.Number, relist.Pods)
	a.mu.Lock()
	defer a.mu.Unlock()
	listed := make(map[types.UID]bool, len(relist.Pods))
	for _, p := range relist.Pods {
		uid := p.Pod.UID
		listed[uid] = true
		w := a.workers[uid]
		_, known := a.podVersions[uid] // known but no worker: removed, and no server has been told yet
		switch {
		case w != nil:
			w.observeRelist(relist.Number, p)
		case known || relist.Number < a.tombstones[uid]:
		case p.Sandbox.ID == "" && len(p.Containers) == 0:
			a.cleanUpOrphanedPod(ctx, uid)
		default:
			a.startWorker(ctx, newAdoptedPodWorker(a.deps, relist.Number, p))
		}
	}
	for uid, w := range a.workers {
		if !listed[uid] {
			w.observeRelist(relist.Number, runtime.Pod{})
		}
	}
	maps.DeleteFunc(a.tombstones, func(_ types.UID, n uint64) bool { return relist.Number >= n })
}

// dispatchContainerExit tells a Pod's worker that a container has exited. firstRelist is the first relist that shows
// the exit.
func (a *agent) dispatchContainerExit(e runtime.Event, firstRelist uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if w := a.workers[e.UID]; w != nil {
		w.post(func(in *inbox) { in.exits = append(in.exits, containerExit{id: e.Exited, firstRelist: firstRelist}) })
	}
}

// cleanUpOrphanedPod removes the files of a Pod that has no containers left, once a server has said which Pods it wants
// here. The caller holds mu.
func (a *agent) cleanUpOrphanedPod(ctx context.Context, uid types.UID) {
	if !a.podsSynced || a.orphansCleaned[uid] {
		return
	}
	a.orphansCleaned[uid] = true
	a.group.Go(func() error {
		if err := a.cfg.Runtime.RemovePod(ctx, uid); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("cannot remove the files of an orphaned pod", "uid", uid, "err", err)
		}
		return nil
	})
}

// startWorker starts a worker. The caller holds mu.
func (a *agent) startWorker(ctx context.Context, w *podWorker) {
	a.workers[w.ref.UID] = w
	w.observed.Eviction = a.deps.checkpoint.Eviction(w.ref.UID)
	w.observed.StoppedForCopy = a.deps.checkpoint.StoppedForCopy(w.ref.UID)
	w.restoreCompletions()
	a.deps.checkpoint.ReleaseImages(runtime.ImagesOf(w.desired.Pod))
	a.deps.files.Add(w.desired.Pod)
	if _, known := a.podVersions[w.ref.UID]; !known {
		a.podVersions[w.ref.UID] = ""
	}
	a.deps.metrics.pods.Set(float64(len(a.workers)))
	a.group.Go(func() error {
		w.run(ctx)
		if ctx.Err() == nil {
			a.removeWorker(w)
		}
		return nil
	})
}

// removeWorker forgets the worker of a removed Pod. If a server asked for the removal, the status manager keeps
// reporting the removal until a server acknowledges it.
func (a *agent) removeWorker(w *podWorker) {
	a.mu.Lock()
	delete(a.workers, w.ref.UID)
	a.deps.routes.RemoveLocalPod(w.ref.UID)
	a.deps.metrics.pods.Set(float64(len(a.workers)))
	a.tombstones[w.ref.UID] = a.deps.relister.fence()
	if w.desired.Gone {
		delete(a.podVersions, w.ref.UID)
	}
	a.mu.Unlock()
	a.deps.files.Remove(w.ref.UID)
	a.deps.recorder.Secrets.Forget(w.ref.UID)
	a.deps.checkpoint.ForgetPods(func(uid types.UID) bool { return uid == w.ref.UID })
	a.cfg.Log.Info("pod removed", "pod", w.ref.Namespace+"/"+w.ref.Name, "uid", w.ref.UID)
	if w.desired.Gone {
		a.deps.statusManager.Forget(w.ref.UID)
		return
	}
	if object.HasJobTrackingFinalizer(w.desired.Pod) {
		a.deps.statusManager.SetFinalStatus(nodeproto.PodStatus{PodRef: w.ref, Status: w.observed.LastStatus})
	}
	a.deps.statusManager.SetPodRemoved(w.ref)
}

// removalAcknowledged forgets a Pod whose removal a server has acknowledged.
func (a *agent) removalAcknowledged(uid types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.workers[uid] == nil {
		delete(a.podVersions, uid)
	}
}

// allWorkers returns the workers, ordered by the uid of their Pods.
func (a *agent) allWorkers() []*podWorker {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := make([]*podWorker, 0, len(a.workers))
	for _, uid := range slices.Sorted(maps.Keys(a.workers)) {
		list = append(list, a.workers[uid])
	}
	return list
}

// workerByUID returns the worker of a Pod, or nil.
func (a *agent) workerByUID(uid types.UID) *podWorker {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.workers[uid]
}
