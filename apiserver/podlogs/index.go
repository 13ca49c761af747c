// Package podlogs finds the Pods whose logs can be read, including deleted Pods. Nodes keep the logs. Each server
// remembers in memory which node ran a deleted Pod, so a deletion writes nothing more to the store. Start at
// Index.Find.
package podlogs

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxDeleted bounds the index to about 20 MB. A full index drops a tenth, so that it is rarely sorted.
	maxDeleted     = 20_000
	deletedAfterGC = maxDeleted * 9 / 10
	// followInterval is how often the index reads the feed while nobody asks. The feed keeps changes much longer.
	followInterval = time.Second
	expiryInterval = time.Hour
	feedBatchSize  = 256
)

// Config configures an Index.
type Config struct {
	Store   *state.Store
	Replica *replica.Replica
	Authz   *auth.Authorizer
	// Agents sends requests to agents, at https://<node name>. It may be nil.
	Agents http.RoundTripper
}

// Index knows the deleted Pods. It sees deletions in the store's feed. It learns of earlier ones by asking each node
// once, when a deleted Pod is first looked for. Safe for concurrent use.
type Index struct {
	Config
	asking chan struct{} // capacity 1: full while a request asks nodes

	mu          sync.Mutex
	feed        *state.Feed[*corev1.Pod] // guarded by mu
	terminating map[types.UID]podlog.Pod // as they were before their deletion began; guarded by mu
	deleted     map[types.UID]podlog.Pod // guarded by mu
	asked       map[string]answer        // by node; guarded by mu
	expiredAt   time.Time                // when dropExpired last ran; guarded by mu
}

// New returns an Index.
func New(cfg Config) *Index {
	x := &Index{Config: cfg, asking: make(chan struct{}, 1), deleted: map[types.UID]podlog.Pod{}}
	x.restartFeed()
	return x
}

// Run follows the store until ctx is done.
func (x *Index) Run(ctx context.Context) error {
	for backoff.Sleep(ctx, followInterval) {
		version := x.Store.View().Version
		x.catchUp()
		_, _ = x.Store.Wait(ctx, version+1) // it fails only when ctx is done
	}
	return nil
}

// restartFeed follows the store from now on. Only the nodes know what was deleted until now. The caller holds mu.
func (x *Index) restartFeed() {
	x.feed = state.Changes[*corev1.Pod](x.Store, x.Store.View().Version)
	x.terminating = map[types.UID]podlog.Pod{}
	x.asked = map[string]answer{}
}

// catchUp records the changes in the feed.
func (x *Index) catchUp() {
	x.mu.Lock()
	defer x.mu.Unlock()
	changes := make([]state.Change[*corev1.Pod], feedBatchSize)
	for {
		n, err := x.feed.Poll(changes)
		if err != nil {
			x.restartFeed()
		}
		if n == 0 {
			return
		}
		for _, c := range changes[:n] {
			x.record(c, time.Now())
		}
	}
}

// record records one change. The caller holds mu.
func (x *Index) record(c state.Change[*corev1.Pod], now time.Time) {
	switch {
	case c.Old == nil || c.Old.Spec.NodeName == "":
	case c.New == nil || c.New.UID != c.Old.UID:
		before, ok := x.terminating[c.Old.UID]
		if !ok {
			before = podlog.Describe(c.Old, now)
		}
		delete(x.terminating, c.Old.UID)
		x.dropExpired(now)
		x.add(before.Ended(c.Old, now))
	case c.Old.DeletionTimestamp == nil && c.New.DeletionTimestamp != nil:
		x.terminating[c.Old.UID] = podlog.Describe(c.Old, now)
	}
}

// dropExpired forgets the Pods whose logs are gone, at most once in expiryInterval. The caller holds mu.
func (x *Index) dropExpired(now time.Time) {
	if now.Sub(x.expiredAt) >= expiryInterval {
		maps.DeleteFunc(x.deleted, func(_ types.UID, p podlog.Pod) bool { return p.Expired(now) })
		x.expiredAt = now
	}
}

// add adds a deleted Pod. The caller holds mu.
func (x *Index) add(p podlog.Pod) {
	x.deleted[p.UID] = p
	if len(x.deleted) <= maxDeleted {
		return
	}
	one := func(podlog.Pod) int64 { return 1 }
	for _, p := range podlog.Excess(slices.Collect(maps.Values(x.deleted)), one, deletedAfterGC, time.Now()) {
		delete(x.deleted, p.UID)
	}
}

// deletedPods returns the deleted Pods that match. complete is false if some nodes have not responded.
func (x *Index) deletedPods(
	ctx context.Context, view state.Reader, matches func(podlog.Pod) bool,
) (pods []podlog.Pod, complete bool) {
	x.catchUp()
	complete = x.askNodes(ctx)
	x.mu.Lock()
	defer x.mu.Unlock()
	now := time.Now()
	for _, p := range x.deleted {
		if matches(p) && !p.Expired(now) && !exists(view, p) {
			pods = append(pods, p)
		}
	}
	return pods, complete
}

// exists reports whether a Pod is in the store. A node removes a Pod before the servers do.
func exists(view state.Reader, p podlog.Pod) bool {
	pod, ok := state.Get[*corev1.Pod](view, state.Key{Namespace: p.Namespace, Name: p.Name})
	return ok && pod.UID == p.UID
}
