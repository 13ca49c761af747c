package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// pollWait is how long a server may hold a poll. Each poll is a heartbeat, so pollWait must be shorter than the
	// time after which servers consider an unreachable node dead.
	pollWait = 10 * time.Second
)

// pollPods registers the node and then polls for the Pods that are assigned to it, until ctx is done.
func (a *agent) pollPods(ctx context.Context) error {
	var after uint64
	var delay time.Duration
	registered := false
	wait := nodeproto.JitteredWait(pollWait)
	for ctx.Err() == nil {
		var err error
		if a.mustReregister() || !registered {
			after, err = a.register(ctx)
			registered = err == nil
		}
		if err == nil {
			after, err = a.pollPodsOnce(ctx, after, wait)
		}
		if err == nil {
			if delay > 0 {
				a.cfg.Log.Info("a server is reachable again")
			}
			delay = 0
			wait.Duration = pollWait
			continue
		}
		if ctx.Err() != nil {
			return nil
		}
		registered = registered && !isNodeUnknown(err)
		if delay == 0 {
			a.cfg.Log.Warn("no server is reachable; Pods keep running, and the agent keeps trying", "err", err)
		}
		delay = runtime.RetryBackoff.Next(delay)
		wait = nodeproto.JitteredWait(pollWait)
		backoff.Sleep(ctx, delay)
	}
	return nil
}

// errNewStore means that a server's store is not the one that the node is registered with. A Pod that is missing from
// the new store may have been lost rather than deleted.
var errNewStore = errors.New("the server has a new store")

// isNodeUnknown reports whether err means that the server does not know this node.
func isNodeUnknown(err error) bool {
	return apierrors.IsNotFound(err) || apierrors.IsConflict(err) || errors.Is(err, errNewStore)
}

// reregisterIfUnknown makes pollPods register the node again if err says that a server does not know the node.
func (a *agent) reregisterIfUnknown(err error) {
	if !isNodeUnknown(err) {
		return
	}
	a.reregister.Send()
}

// mustReregister reports whether the node must register again.
func (a *agent) mustReregister() bool {
	select {
	case <-a.reregister:
		return true
	default:
		return false
	}
}

// pollPodsOnce does one long poll and returns the store's version as of the response.
func (a *agent) pollPodsOnce(ctx context.Context, after uint64, wait metav1.Duration) (uint64, error) {
	a.mu.Lock()
	have := maps.Clone(a.podVersions)
	a.mu.Unlock()
	req := nodeproto.PodsRequest{
		Node:  a.cfg.Name,
		After: after,
		Have:  have,
		Wait:  wait,
	}
	a.deps.hooks.request(&req)
	resp, err := a.cfg.Client.Pods(ctx, req)
	if err != nil {
		return after, fmt.Errorf("poll for pods: %w", err)
	}
	if resp.Version < after || resp.Store != a.storeID {
		a.reregisterIfUnknown(errNewStore)
		return after, fmt.Errorf("poll for pods: version %d of store %q after %d of %q: %w",
			resp.Version, resp.Store, after, a.storeID, errNewStore)
	}
	a.updateServers(resp.Servers)
	if a.cfg.ServerCAReported != nil {
		a.cfg.ServerCAReported(resp.CAFingerprint)
	}
	a.deps.files.Tokens.SetServerCA(resp.CAFingerprint)
	a.dispatchPodUpdates(ctx, req, resp)
	a.deps.hooks.response(&resp)
	a.releaseWorkers()
	return resp.Version, nil
}

// updateServers updates the servers' addresses. It passes changes to cfg.ServersChanged, so that the addresses survive
// a restart.
func (a *agent) updateServers(servers []string) {
	if a.cfg.Client.SetServers(servers) && a.cfg.ServersChanged != nil {
		a.cfg.ServersChanged(servers)
	}
}

// dispatchPodUpdates hands changed Pods to their workers, and starts workers for new ones.
func (a *agent) dispatchPodUpdates(ctx context.Context, req nodeproto.PodsRequest, resp nodeproto.PodsResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.podsSynced = true
	for i := range resp.Pods {
		pod := &resp.Pods[i]
		_, known := a.podVersions[pod.UID] // known but no worker: removed, and the server has not been told yet
		if _, wasKnown := req.Have[pod.UID]; wasKnown && !known {
			continue // the Pod was removed during the poll, so the response is out of date
		}
		a.podVersions[pod.UID] = pod.ResourceVersion
		if w := a.workers[pod.UID]; w != nil {
			w.updatePod(pod)
		} else if !known {
			a.startWorker(ctx, newPodWorker(a.deps, pod))
		}
	}
	for _, uid := range resp.Gone {
		// Forget the version now, or the server would respond to each poll immediately until the Pod has stopped.
		delete(a.podVersions, uid)
		if w := a.workers[uid]; w != nil {
			a.cfg.Log.Info("pod is no longer assigned to this node", "pod", w.ref.Namespace+"/"+w.ref.Name, "uid", uid)
			w.markGone()
			continue
		}
		a.deps.statusManager.Forget(uid)
	}
	a.deps.checkpoint.ForgetCompleted(func(uid types.UID) bool { return a.workers[uid] == nil })
}
