// Package files tracks the ConfigMaps, Secrets and service account tokens that a node needs, for its Pods and its
// router, and turns volumes into files. It writes nothing: Secrets and tokens are only in memory here. Start at
// Follower.
package files

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// pollWait is how long a server may hold a poll.
	pollWait = 30 * time.Second
	// A poll that fails is repeated after firstRetry. The delay doubles up to maxRetry.
	firstRetry = 100 * time.Millisecond
	maxRetry   = 5 * time.Second
)

var errOlder = errors.New("the server's version has no such volumes yet: upgrade the servers first")

// Config is what a Follower needs.
type Config struct {
	Node   string
	Client *link.Client
	Log    *slog.Logger
	// Changed is called with the Pods whose files may have changed. It must not block.
	Changed func(pods []types.UID)
	// Served is called with the data of Secrets from Serve that are new or have changed. The data of a Secret that does
	// not exist is nil. It must not block or call the Follower, and may be nil if Serve is never called.
	Served func(changed map[ingress.Secret]map[string][]byte)
}

// Follower follows the ConfigMaps and Secrets that the node's Pods mount, and the Secrets that its router needs. It
// polls only while at least one is needed. Safe for concurrent use.
type Follower struct {
	Config
	Tokens *Tokens // of the same Pods; it has its own Run

	mu     sync.Mutex
	pods   map[types.UID]*pod        // Pods that mount a ConfigMap or Secret; guarded by mu
	served map[string]ingress.Secret // the router's Secrets, by kind/namespace/name; guarded by mu
	known  known                     // guarded by mu
	wake   chan struct{}             // capacity 1: wakes Run to start polling
}

// pod is a Pod that mounts ConfigMaps or Secrets.
type pod struct {
	keys    []string      // of the objects, as kind/namespace/name
	covered chan struct{} // closed once a server has sent all of them that exist
}

// known caches the data that servers have sent.
type known struct {
	store   string
	version uint64
	pods    []types.UID              // as in the last answer
	objects map[string]object.Object // by kind/namespace/name; nil: it does not exist
}

// New returns a Follower without Pods.
func New(cfg Config) *Follower {
	return &Follower{
		Config: cfg,
		Tokens: newTokens(cfg),
		pods:   map[types.UID]*pod{},
		known:  known{objects: map[string]object.Object{}},
		wake:   make(chan struct{}, 1),
	}
}

// Add starts following the ConfigMaps, Secrets and tokens that a Pod mounts. It does nothing for a Pod that it follows
// already, or that mounts none.
func (f *Follower) Add(p *corev1.Pod) {
	f.Tokens.add(p)
	var keys []string
	for ref := range object.MountedReferences(&p.Spec) {
		keys = append(keys, ref.In(p.Namespace))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(keys) == 0 || f.pods[p.UID] != nil {
		return
	}
	added := &pod{keys: keys, covered: make(chan struct{})}
	if slices.Contains(f.known.pods, p.UID) {
		close(added.covered) // a server sent its files before this node learned of the Pod
	}
	f.pods[p.UID] = added
	f.ask()
}

// ask wakes Run if it is not polling yet.
func (f *Follower) ask() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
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
	if len(f.pods)+len(f.served) == 0 {
		f.known = known{objects: map[string]object.Object{}}
	}
}

// Wait blocks until a server has sent the objects that a Pod mounts, or ctx ends.
func (f *Follower) Wait(ctx context.Context, uid types.UID) error {
	f.mu.Lock()
	p := f.pods[uid]
	f.mu.Unlock()
	if p == nil {
		return nil
	}
	select {
	case <-p.covered:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Known reports whether a server has sent the objects that a Pod mounts.
func (f *Follower) Known(uid types.UID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.pods[uid]
	if p == nil {
		return true
	}
	select {
	case <-p.covered:
		return true
	default:
		return false
	}
}

// Run polls servers until ctx ends.
func (f *Follower) Run(ctx context.Context) error {
	var delay time.Duration // until the next try; 0 if the last one succeeded
	wait := link.FirstWait(pollWait)
	for f.awaitNeed(ctx) {
		answer, err := f.Client.Files(ctx, f.request(wait))
		if err == nil {
			f.take(&answer)
			delay = 0
			wait.Duration = pollWait
			continue
		}
		if ctx.Err() != nil {
			return nil
		}
		if delay == 0 {
			f.Log.Warn("no server sends ConfigMaps and Secrets; files of volumes stay as they are", "err", explain(err))
		}
		delay = min(max(2*delay, firstRetry), maxRetry)
		wait = link.FirstWait(pollWait)
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	return nil
}

// explain replaces the NotFound error of a server that predates these volumes with advice to upgrade.
func explain(err error) error {
	if apierrors.IsNotFound(err) {
		return errOlder
	}
	return err
}

// awaitNeed waits until there is something to ask for. It returns false if ctx ends first.
func (f *Follower) awaitNeed(ctx context.Context) bool {
	for ctx.Err() == nil {
		f.mu.Lock()
		count := len(f.pods) + len(f.served)
		f.mu.Unlock()
		if count > 0 {
			return true
		}
		select {
		case <-f.wake:
		case <-ctx.Done():
		}
	}
	return false
}

func (f *Follower) request(wait metav1.Duration) link.FilesRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	have := make(map[string]string, len(f.known.objects))
	for key, obj := range f.known.objects {
		have[key] = ""
		if obj != nil {
			have[key] = obj.GetResourceVersion()
		}
	}
	return link.FilesRequest{
		Node:  f.Node,
		Store: f.known.store,
		After: f.known.version,
		Pods:  f.known.pods,
		Have:  have,
		Wait:  wait,
	}
}

// take applies an answer, and calls Changed with the Pods whose files it changes.
func (f *Follower) take(answer *link.FilesResponse) {
	f.mu.Lock()
	changed := map[string]bool{}
	if answer.Store != f.known.store {
		f.known.objects = map[string]object.Object{} // a new store sends everything again
	}
	put := func(key string, obj object.Object) {
		old, had := f.known.objects[key]
		stillMissing := had && old == nil && obj == nil
		changed[key] = !stillMissing
		f.known.objects[key] = obj
	}
	for i := range answer.ConfigMaps {
		cm := &answer.ConfigMaps[i]
		put(object.Reference{Kind: "ConfigMap", Name: cm.Name}.In(cm.Namespace), cm)
	}
	for i := range answer.Secrets {
		secret := &answer.Secrets[i]
		put(object.Reference{Kind: "Secret", Name: secret.Name}.In(secret.Namespace), secret)
	}
	for _, key := range answer.Missing {
		put(key, nil)
	}
	f.known.store = answer.Store
	f.known.version = answer.Version
	f.known.pods = answer.Pods
	affected := f.cover(answer.Pods, changed)
	f.notifyServed(changed)
	f.drop(answer.Unused)
	f.mu.Unlock()
	if len(affected) > 0 {
		f.Changed(affected)
	}
}

// cover marks these Pods as having all their objects. It returns the Pods that were not marked before or that mount a
// changed object. The caller holds mu.
func (f *Follower) cover(pods []types.UID, changed map[string]bool) (affected []types.UID) {
	for _, uid := range pods {
		p := f.pods[uid]
		if p == nil {
			continue // it has not reached this node yet, or has left it
		}
		fresh := false
		select {
		case <-p.covered:
		default:
			fresh = true
			close(p.covered)
		}
		if fresh || slices.ContainsFunc(p.keys, func(key string) bool { return changed[key] }) {
			affected = append(affected, uid)
		}
	}
	return affected
}

// drop forgets objects, unless a Pod that is still here mounts them. The caller holds mu.
func (f *Follower) drop(unused []string) {
	for _, key := range unused {
		mounted := false
		for _, p := range f.pods {
			mounted = mounted || slices.Contains(p.keys, key)
		}
		if !mounted {
			delete(f.known.objects, key)
		}
	}
}
