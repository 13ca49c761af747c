// Package routing holds what an agent knows of the cluster's network. It follows the servers by a long poll, corrects
// their data with fresher local knowledge, saves the network for a restart without servers, and hands each change to
// the routers. It decides nothing about routes itself. Start at Follower.Run.
package routing

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
)

const (
	pollWait   = 30 * time.Second
	firstRetry = 200 * time.Millisecond
	maxRetry   = 10 * time.Second
	// checkEvery is how often routers check that what they programmed is still in place.
	checkEvery = 5 * time.Second
)

// Router programs one part of the node's network: routes to other nodes' Pods, addresses of Services, names or
// policies.
type Router struct {
	Name string // in logs and metrics
	// Apply brings this node in line with n. changed is what differs from the last call; it is Whole in the first call
	// and in the one after an error. Calls do not overlap. Apply must not keep references to the maps of n.
	Apply func(ctx context.Context, n *link.Network, changed link.NetworkChange) error
}

// Config configures a Follower.
type Config struct {
	Node    string
	Client  *link.Client
	Routers []Router
	DataDir string // where the network is saved for a restart without servers; empty: it is not saved
	Ping    Ping   // finds the nodes that cannot be reached from here; nil: all count as reachable
	Log     *slog.Logger
	Metrics *prometheus.Registry // may be nil
	// Troubled is called when the result of Problem has changed. It may be nil.
	Troubled func()
}

// Follower follows the cluster's network. Its methods are safe for concurrent use.
type Follower struct {
	cfg     Config
	metrics metrics
	answers chan link.NetworkResponse
	known   chan struct{} // closed once the network is known

	mu       sync.Mutex
	received *link.Network     // as the servers described it; only route changes it; guarded by mu
	store    string            // from the last answer; guarded by mu
	after    uint64            // version in the last answer; guarded by mu
	heard    time.Time         // when a server last answered; guarded by mu
	drains   []*drain          // guarded by mu
	failing  map[string]string // last error of each router that failed, by its name; guarded by mu

	local *locals
	reach *reach
	wake  chan struct{} // capacity 1: local or reach has changed, or a drain has begun

	unsaved chan struct{} // capacity 1: received differs from the saved file

	// The rest belongs to route.
	view *link.Network // received, with local corrections; routers get this
}

// New returns a Follower that does nothing until Run.
func New(cfg Config) *Follower {
	if cfg.Troubled == nil {
		cfg.Troubled = func() {}
	}
	wake := make(chan struct{}, 1)
	return &Follower{
		cfg:      cfg,
		metrics:  newMetrics(cfg.Metrics),
		answers:  make(chan link.NetworkResponse),
		known:    make(chan struct{}),
		received: link.NewNetwork(),
		local:    newLocals(wake),
		reach:    newReach(wake),
		failing:  map[string]string{},
		wake:     wake,
		unsaved:  make(chan struct{}, 1),
		view:     link.NewNetwork(),
	}
}

// Run follows the network until ctx ends. What the routers programmed stays in place.
func (f *Follower) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	restored, err := f.restore()
	if err != nil {
		f.cfg.Log.Warn("the network of the last run cannot be used; waiting for a server", "err", err)
	}
	g.Go(func() error { return f.poll(ctx) })
	g.Go(func() error { return f.route(ctx, restored) })
	g.Go(func() error { return f.watch(ctx) })
	g.Go(func() error { return f.keep(ctx) })
	defer f.keepLast()
	return g.Wait()
}

// errPart means that a server with another store sent only changes, which do not apply to what this node knows.
var errPart = errors.New("the server sent an update from another store: asking for the full state")

// poll asks servers for changes and passes them to route, one at a time.
func (f *Follower) poll(ctx context.Context) error {
	var delay time.Duration
	req := link.NetworkRequest{Node: f.cfg.Node, Wait: link.FirstWait(pollWait)}
	req.Store, req.After = f.position()
	for ctx.Err() == nil {
		resp, err := f.cfg.Client.Network(ctx, req)
		if err == nil && resp.Store != req.Store && !resp.Whole {
			err = errPart
			req.Store = ""
			req.After = 0
		}
		if err != nil {
			delay = min(max(2*delay, firstRetry), maxRetry)
			f.cfg.Log.Debug("cannot fetch the network's state", "err", err, "again", delay)
			req.Wait = link.FirstWait(pollWait)
			pause(ctx, delay)
			continue
		}
		delay = 0
		f.mu.Lock()
		f.heard = time.Now()
		f.mu.Unlock()
		req.Store = resp.Store
		req.After = resp.Version
		req.Wait.Duration = pollWait
		select {
		case f.answers <- resp:
		case <-ctx.Done():
		}
	}
	return nil
}

func (f *Follower) position() (store string, version uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.store, f.after
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// route hands every change to the routers. Every checkEvery it has them check what they programmed.
func (f *Follower) route(ctx context.Context, change link.NetworkChange) error {
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	for ok := true; ok; change, ok = f.next(ctx, check.C) {
		if f.isKnown() {
			f.apply(ctx, change)
			f.endDrains()
		}
	}
	return nil
}

// next waits for a reason to call the routers. ok is false once ctx has ended.
func (f *Follower) next(ctx context.Context, check <-chan time.Time) (change link.NetworkChange, ok bool) {
	for {
		select {
		case <-ctx.Done():
			return link.NetworkChange{}, false
		case resp := <-f.answers:
			change = f.merge(&resp)
		case <-f.wake:
			change = f.refreshKnown()
			if f.isKnown() && len(change.Services) == 0 {
				f.endDrains() // a drain that has just begun may have nothing to wait for
			}
		case <-check:
			f.local.forgetOld(time.Now())
			return link.NetworkChange{}, true
		}
		if change.Any() {
			return change, true
		}
	}
}

// merge applies a server's answer to the known network.
func (f *Follower) merge(resp *link.NetworkResponse) link.NetworkChange {
	f.mu.Lock()
	change := f.received.Merge(resp)
	f.store = resp.Store
	f.after = resp.Version
	f.mu.Unlock()
	if change.Any() {
		nudge(f.unsaved)
	}
	f.updateView(change)
	if change.Whole && !f.isKnown() {
		close(f.known)
	}
	return change
}

func (f *Follower) isKnown() bool {
	select {
	case <-f.known:
		return true
	default:
		return false
	}
}

// updateView brings view in line with a change of received.
func (f *Follower) updateView(change link.NetworkChange) {
	view := *f.received
	if change.Whole {
		view.Slices = make(map[types.NamespacedName]map[string]*discoveryv1.EndpointSlice, len(f.received.Slices))
		change.Services = slices.Collect(maps.Keys(f.received.Slices))
	} else {
		view.Slices = f.view.Slices
	}
	f.view = &view
	for _, service := range change.Services {
		f.updateServiceView(service)
	}
}

func (f *Follower) updateServiceView(service types.NamespacedName) {
	received := f.received.Slices[service]
	if len(received) == 0 {
		delete(f.view.Slices, service)
		return
	}
	svc := f.received.Services[service]
	all := make(map[string]*discoveryv1.EndpointSlice, len(received))
	for name, slice := range received {
		all[name] = slice
		if svc == nil || !svc.Spec.PublishNotReadyAddresses {
			all[name] = f.local.correct(slice)
		}
	}
	f.reach.avoidLost(svc, all)
	f.view.Slices[service] = all
}

// refreshKnown updates view for the Services that have endpoints on changed local Pods, or on nodes that were lost or
// came back. It returns the resulting change.
func (f *Follower) refreshKnown() (change link.NetworkChange) {
	pods := f.local.takeChanged()
	nodes := f.reach.takeChanged()
	change.Lost = len(nodes) > 0
	changed := func(e discoveryv1.Endpoint) bool {
		return e.TargetRef != nil && pods[e.TargetRef.UID] || e.NodeName != nil && nodes[*e.NodeName]
	}
	for service, byName := range f.received.Slices {
		for _, slice := range byName {
			if slices.ContainsFunc(slice.Endpoints, changed) {
				f.updateServiceView(service)
				change.Services = append(change.Services, service)
				break
			}
		}
	}
	return change
}

// apply calls all routers concurrently, so that a slow one does not hold up the others.
func (f *Follower) apply(ctx context.Context, change link.NetworkChange) {
	f.view.Lost = f.reach.allLost()
	f.mu.Lock()
	f.view.Heard = f.heard
	f.mu.Unlock()
	var all sync.WaitGroup
	for _, r := range f.cfg.Routers {
		all.Go(func() { f.applyOne(ctx, r, change) })
	}
	all.Wait()
}

func (f *Follower) applyOne(ctx context.Context, r Router, change link.NetworkChange) {
	f.mu.Lock()
	_, failing := f.failing[r.Name]
	f.mu.Unlock()
	if failing {
		change = link.NetworkChange{Whole: true}
	}
	start := time.Now()
	err := r.Apply(ctx, f.view, change)
	if ctx.Err() != nil {
		return
	}
	f.metrics.applied(r.Name, time.Since(start), err)
	f.note(r.Name, err)
}

// note records the outcome of a router's Apply, and logs it if it differs from the previous one.
func (f *Follower) note(router string, err error) {
	f.mu.Lock()
	was, failed := f.failing[router]
	delete(f.failing, router)
	now := ""
	if err != nil {
		now = err.Error()
		f.failing[router] = now
	}
	f.mu.Unlock()
	switch {
	case now == was && failed == (err != nil):
		return
	case err != nil:
		f.cfg.Log.Error("cannot configure this node's network; trying again",
			"part", router, "err", err, "again", checkEvery)
	default:
		f.cfg.Log.Info("this node's network is configured again", "part", router)
	}
	f.cfg.Troubled()
}

// Problem returns the routers' last errors, or "" if all of them succeeded.
func (f *Follower) Problem() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(f.failing)) {
		parts = append(parts, name+": "+f.failing[name])
	}
	return strings.Join(parts, "; ")
}

// Services returns a namespace's Services, sorted by name, and false while the network is unknown.
func (f *Follower) Services(namespace string) ([]*corev1.Service, bool) {
	if !f.isKnown() {
		return nil, false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var list []*corev1.Service
	for key, svc := range f.received.Services {
		if key.Namespace == namespace {
			list = append(list, svc)
		}
	}
	slices.SortFunc(list, func(a, b *corev1.Service) int { return strings.Compare(a.Name, b.Name) })
	return list, true
}

// Known returns a channel that is closed once the network is known, from a server or from an earlier run.
func (f *Follower) Known() <-chan struct{} { return f.known }
