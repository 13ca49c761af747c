// Package files tracks the ConfigMaps, Secrets and service account tokens that a node needs, for its Pods and its
// router, and turns volumes into files. It writes nothing: Secrets and tokens are only in memory here. Start at
// Follower.
package files

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// pollWait is how long a server may hold a poll.
	pollWait = 30 * time.Second
	// A poll that fails is repeated after firstRetry. The delay doubles up to maxRetry.
	firstRetry = 100 * time.Millisecond
	maxRetry   = 5 * time.Second
)

var errServerTooOld = errors.New("the server is too old to support this volume type: upgrade the servers first")

// Config is what a Follower needs.
type Config struct {
	Node   string
	Client *nodeproto.Client
	Log    *slog.Logger
	// Changed is called with the Pods whose files may have changed. It must not block.
	Changed func(pods []types.UID)
	// RouterSecretsChanged is called with the data of the router's Secrets (see SetRouterSecrets) that are new or have
	// changed. The data of a Secret that does not exist is nil. The function must not block or call the Follower. It
	// may be nil if SetRouterSecrets is never called.
	RouterSecretsChanged func(changed map[ingress.Secret]map[string][]byte)
}

// Follower follows the ConfigMaps and Secrets that the node's Pods mount, and the Secrets that its router needs. It
// polls only while at least one such object is needed. Safe for concurrent use.
type Follower struct {
	Config
	Tokens *Tokens // service account tokens of the same Pods; call Tokens.Run separately

	mu            sync.Mutex
	pods          map[types.UID]*podRefs    // Pods that mount a ConfigMap or Secret; guarded by mu
	routerSecrets map[string]ingress.Secret // the router's Secrets, by kind/namespace/name; guarded by mu
	cache         objectCache               // guarded by mu
	wake          wakeup.Signal             // wakes Run to start polling
}

// podRefs lists the ConfigMaps and Secrets that one Pod mounts.
type podRefs struct {
	keys   []string      // object keys, as kind/namespace/name
	synced chan struct{} // closed once a server has sent all of these objects that exist
	// fromOldStore holds the Pod's objects from before a rebuild, until the new store knows the Pod. Otherwise it is
	// nil.
	fromOldStore map[string]object.Object
}

// objectCache caches the data that servers have sent.
type objectCache struct {
	store   string
	version uint64
	pods    []types.UID              // Pods listed in the last response
	objects map[string]object.Object // by kind/namespace/name; nil if the object does not exist
	pending map[string]string        // why Secrets do not exist yet, by the same keys; never modified
}

// New returns a Follower without Pods.
func New(cfg Config) *Follower {
	return &Follower{
		Config: cfg,
		Tokens: newTokens(cfg),
		pods:   map[types.UID]*podRefs{},
		cache:  objectCache{objects: map[string]object.Object{}},
		wake:   wakeup.New(),
	}
}

// Add starts following the ConfigMaps, Secrets and tokens that a Pod mounts. It does nothing for a Pod that it already
// follows, or that mounts none.
func (f *Follower) Add(p *corev1.Pod) {
	f.Tokens.add(p)
	var keys []string
	for ref := range podspec.MountedReferences(&p.Spec) {
		keys = append(keys, ref.ObjectKey(p.Namespace))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(keys) == 0 || f.pods[p.UID] != nil {
		return
	}
	added := &podRefs{keys: keys, synced: make(chan struct{})}
	if slices.Contains(f.cache.pods, p.UID) {
		close(added.synced) // a server sent its files before this node learned of the Pod
	}
	f.pods[p.UID] = added
	f.wake.Send()
}

// Remove stops following a Pod. Removing the last Pod clears the cache, unless the router needs Secrets.
func (f *Follower) Remove(uid types.UID) {
	f.Tokens.remove(uid)
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.pods, uid)
	f.clearIfUnused()
}

// clearIfUnused clears the cache if there are no Pods and the router needs no Secrets. The caller holds mu.
func (f *Follower) clearIfUnused() {
	if len(f.pods)+len(f.routerSecrets) == 0 {
		f.cache = objectCache{objects: map[string]object.Object{}}
	}
}

// Wait blocks until a server has sent the objects that a Pod mounts, or ctx is done.
func (f *Follower) Wait(ctx context.Context, uid types.UID) error {
	f.mu.Lock()
	p := f.pods[uid]
	f.mu.Unlock()
	if p == nil {
		return nil
	}
	select {
	case <-p.synced:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// HasSynced reports whether a server has sent the objects that a Pod mounts.
func (f *Follower) HasSynced(uid types.UID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.pods[uid]
	return p == nil || wakeup.IsClosed(p.synced)
}

// Run polls servers until ctx is done.
func (f *Follower) Run(ctx context.Context) error {
	var delay time.Duration // delay before the next poll; 0 if the last one succeeded
	wait := nodeproto.JitteredWait(pollWait)
	for f.waitUntilNeeded(ctx) {
		resp, err := f.Client.Files(ctx, f.request(wait))
		if err == nil {
			f.applyResponse(&resp)
			delay = 0
			wait.Duration = pollWait
			continue
		}
		if ctx.Err() != nil {
			return nil
		}
		if delay == 0 {
			f.Log.Warn("cannot fetch ConfigMaps and Secrets; volume files are left unchanged",
				"err", explainNotFound(err))
		}
		delay = backoff.Exponential{First: firstRetry, Max: maxRetry}.Next(delay)
		wait = nodeproto.JitteredWait(pollWait)
		backoff.Sleep(ctx, delay)
	}
	return nil
}

// explainNotFound replaces the NotFound error of a server that predates these volumes with advice to upgrade.
func explainNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return errServerTooOld
	}
	return err
}

// waitUntilNeeded waits until there is something to ask for. It returns false if ctx is done first.
func (f *Follower) waitUntilNeeded(ctx context.Context) bool {
	for ctx.Err() == nil {
		f.mu.Lock()
		count := len(f.pods) + len(f.routerSecrets)
		f.mu.Unlock()
		if count > 0 {
			return true
		}
		f.wake.Wait(ctx)
	}
	return false
}

func (f *Follower) request(wait metav1.Duration) nodeproto.FilesRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	have := make(map[string]string, len(f.cache.objects))
	for key, obj := range f.cache.objects {
		have[key] = ""
		if obj != nil {
			have[key] = obj.GetResourceVersion()
		}
	}
	pending := map[string]string{}
	maps.Copy(pending, f.cache.pending)
	return nodeproto.FilesRequest{
		Node:    f.Node,
		Store:   f.cache.store,
		After:   f.cache.version,
		Pods:    f.cache.pods,
		Have:    have,
		Pending: pending,
		Wait:    wait,
	}
}

// applyResponse applies a response, and calls Changed with the Pods whose files have changed.
func (f *Follower) applyResponse(resp *nodeproto.FilesResponse) {
	f.mu.Lock()
	changed := map[string]bool{}
	if resp.Store != f.cache.store {
		for _, p := range f.pods {
			p.fromOldStore = f.objectsOf(p)
		}
		f.cache.objects = map[string]object.Object{} // a new store sends everything again
	}
	put := func(key string, obj object.Object) {
		old, had := f.cache.objects[key]
		stillMissing := had && old == nil && obj == nil
		changed[key] = !stillMissing || f.cache.pending[key] != resp.Pending[key]
		f.cache.objects[key] = obj
	}
	for i := range resp.ConfigMaps {
		cm := &resp.ConfigMaps[i]
		put(podspec.Reference{Kind: "ConfigMap", Name: cm.Name}.ObjectKey(cm.Namespace), cm)
	}
	for i := range resp.Secrets {
		secret := &resp.Secrets[i]
		put(podspec.Reference{Kind: "Secret", Name: secret.Name}.ObjectKey(secret.Namespace), secret)
	}
	for _, key := range resp.Missing {
		put(key, nil)
	}
	f.cache.store = resp.Store
	f.cache.version = resp.Version
	f.cache.pods = resp.Pods
	f.cache.pending = resp.Pending
	affected := f.markSynced(resp.Pods, changed)
	f.notifyRouter(changed)
	f.dropUnused(resp.Unused)
	f.mu.Unlock()
	if len(affected) > 0 {
		f.Changed(affected)
	}
}

// markSynced marks these Pods as having all their objects. It returns the Pods that were not marked before or that
// mount a changed object. The caller holds mu.
func (f *Follower) markSynced(pods []types.UID, changed map[string]bool) (affected []types.UID) {
	for _, uid := range pods {
		p := f.pods[uid]
		if p == nil {
			continue // the Pod has not reached this node yet, or is already gone
		}
		fresh := p.fromOldStore != nil
		p.fromOldStore = nil
		if !wakeup.IsClosed(p.synced) {
			fresh = true
			close(p.synced)
		}
		if fresh || slices.ContainsFunc(p.keys, func(key string) bool { return changed[key] }) {
			affected = append(affected, uid)
		}
	}
	return affected
}

// dropUnused forgets objects, unless a Pod that is still here mounts them. The caller holds mu.
func (f *Follower) dropUnused(unused []string) {
	for _, key := range unused {
		mounted := false
		for _, p := range f.pods {
			mounted = mounted || slices.Contains(p.keys, key)
		}
		if !mounted {
			delete(f.cache.objects, key)
		}
	}
}
