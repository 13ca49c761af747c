// Package build does a node's part of builds: it builds the images that the servers assign to it, copies built images
// from and to other nodes, and deletes those that the servers discard. It decides none of that itself, and deletes
// nothing while no server responds. Start at Runner.Run and Runner.EnsureImage.
package build

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/keyedmutex"
)

const (
	// pruneDelay keeps the pruning of the cache, which reads many files, away from the rollout that follows a build.
	pruneDelay = 30 * time.Second
	// The cache may use cachePercent of the disk with the images, up to maxCacheBytes.
	cachePercent  = 10
	maxCacheBytes = 10 << 30
)

// Servers is the part of nodeproto.Client that a Runner uses.
type Servers interface {
	Build(context.Context, nodeproto.BuildRequest) (nodeproto.BuildResponse, error)
	BuildContext(context.Context, nodeproto.BuildRequest, string, io.Writer) error
	ReportBuild(context.Context, nodeproto.BuildReport) error
	ImageSources(context.Context, nodeproto.ImageRequest) (nodeproto.ImageSources, error)
	ImageAccess(context.Context, nodeproto.ImageRequest) error
}

// Config configures a Runner.
type Config struct {
	Node    string
	Servers Servers
	Runtime Runtime
	// DialPeer opens a TLS connection to the agent at address, and checks that it is the agent of node.
	DialPeer func(ctx context.Context, node, address string) (net.Conn, error)
	Logs     *logarchive.Builds
	Eviction eviction.Settings // builds keep clear of its thresholds
	Log      *slog.Logger
}

// Agent is what a Runner needs from the rest of its agent.
type Agent struct {
	// ImagesChanged is called when the result of Images has changed. It must not block.
	ImagesChanged func()
	// ReportImages returns once a server has the result of Images. It is called before a build's result is reported, so
	// that the new image never seems lost.
	ReportImages func(context.Context) error
	// PodImages returns the images that the node's Pods name.
	PodImages func() []string
}

// Runner runs the builds of one node. It is safe for concurrent use.
type Runner struct {
	cfg           Config
	wakeBuilds    wakeup.Signal
	wakeDiscards  wakeup.Signal
	imagesChanged wakeup.Signal
	copies        keyedmutex.Map // by image
	listing       chan struct{}  // has a token during ListImages, so that an old list never replaces a new one
	exportSlots   chan struct{}

	mu        sync.Mutex
	work      nodeproto.BuildWork    // from the last poll; guarded by mu
	polled    bool                   // a server has sent work; guarded by mu
	running   map[string]*attempt    // by namespace; guarded by mu
	finished  []nodeproto.BuildRef   // those of work that have ended; guarded by mu
	discarded []string               // those of work.Discard that have been deleted; guarded by mu
	images    []runtime.BuiltImage   // guarded by mu
	changes   int                    // counts the changes of images; guarded by mu
	failures  map[string]copyFailure // by image; guarded by mu
}

// New returns a Runner. It builds and deletes nothing until Run is called.
func New(cfg Config) *Runner {
	return &Runner{
		cfg:           cfg,
		wakeBuilds:    wakeup.New(),
		wakeDiscards:  wakeup.New(),
		imagesChanged: wakeup.New(),
		listing:       make(chan struct{}, 1),
		exportSlots:   make(chan struct{}, maxConcurrentExports),
		running:       map[string]*attempt{},
		failures:      map[string]copyFailure{},
	}
}

// errNotWanted cancels an attempt that the servers no longer list.
var errNotWanted = errors.New("the build is no longer needed")

// Work returns what was last passed to SetWork.
func (r *Runner) Work() nodeproto.BuildWork {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.work
}

// SetWork sets what a server has asked for, and cancels any other build. It never blocks.
func (r *Runner) SetWork(work nodeproto.BuildWork) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.polled && work.Equal(r.work) {
		return
	}
	isUnwanted := func(ref nodeproto.BuildRef) bool { return !slices.Contains(work.Attempts(), ref) }
	r.finished = slices.DeleteFunc(r.finished, isUnwanted)
	r.work, r.polled = work, true
	r.discarded = slices.DeleteFunc(r.discarded, func(name string) bool { return !slices.Contains(work.Discard, name) })
	for _, a := range r.running {
		if isUnwanted(a.request.Build) {
			a.cancel(errNotWanted)
		}
	}
	r.wakeBuilds.Send()
	r.wakeDiscards.Send()
}

// Run builds and deletes images until ctx is done.
func (r *Runner) Run(ctx context.Context, agent Agent) error {
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { r.runDiscards(ctx, agent) })
	parts.Go(func() {
		for r.imagesChanged.Wait(ctx) {
			agent.ImagesChanged()
		}
	})
	prune := time.After(pruneDelay) // an earlier agent may have been killed before it could
	ended := wakeup.New()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-prune:
			prune = nil
			if r.isIdle() { // otherwise the end of a build sets the timer again
				r.pruneCache(ctx, cacheLimit(r.cfg.Runtime.Available()))
			}
		case <-ended:
			if prune == nil {
				prune = time.After(pruneDelay)
			}
		case <-r.wakeBuilds:
		}
		r.startAttempts(ctx, agent, &parts, ended)
	}
}

// startAttempts starts those that the servers list. Each waits for a cancelled one of its namespace to end.
func (r *Runner) startAttempts(ctx context.Context, agent Agent, group *sync.WaitGroup, ended wakeup.Signal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, ref := range r.work.Attempts() {
		if r.running[ref.Namespace] != nil || slices.Contains(r.finished, ref) || ctx.Err() != nil {
			continue
		}
		ctx, cancel := context.WithCancelCause(ctx)
		a := &attempt{
			Runner:  r,
			agent:   agent,
			request: nodeproto.BuildRequest{Node: r.cfg.Node, Build: ref},
			log:     r.cfg.Log.With("build", ref.Namespace+"/"+ref.Name, "attempt", ref.Attempt),
			cancel:  cancel,
			yield:   make(chan string),
			built:   make(chan struct{}),
		}
		r.running[ref.Namespace] = a
		group.Go(func() {
			defer cancel(nil)
			a.run(ctx)
			r.endAttempt(ctx, ref)
			ended.Send()
		})
	}
}

func (r *Runner) endAttempt(ctx context.Context, ref nodeproto.BuildRef) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, ref.Namespace)
	if ctx.Err() == nil {
		r.finished = append(r.finished, ref)
	}
}

func (r *Runner) isIdle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.running) == 0
}

// building returns the attempts for which the engine is at work.
func (r *Runner) building() []*attempt {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(r.running)), func(a *attempt) bool { return !a.isBuilding })
}

// Yield cancels the running builds because of a shortage, and waits until they have stopped. It reports whether there
// were any.
func (r *Runner) Yield(ctx context.Context, shortage eviction.Shortage) bool {
	attempts := r.building()
	for _, a := range attempts {
		select {
		case a.yield <- shortage.Describe():
		case <-a.built:
		case <-ctx.Done():
		}
	}
	for _, a := range attempts {
		select {
		case <-a.built:
		case <-ctx.Done():
		}
	}
	return len(attempts) > 0
}

// FreeDisk removes the cache of the cluster's builds, unless a build is using it.
func (r *Runner) FreeDisk(ctx context.Context) {
	if len(r.building()) == 0 {
		r.pruneCache(ctx, 0)
	}
}

func (r *Runner) pruneCache(ctx context.Context, keep int64) {
	if err := r.cfg.Runtime.PruneBuildCache(ctx, keep); err != nil && ctx.Err() == nil {
		r.cfg.Log.Warn("cannot prune the build cache", "err", err)
	}
}

// cacheLimit returns how many bytes the cache may use.
func cacheLimit(available runtime.Availability) int64 {
	const hundredPercent = 100
	if total := available.ImageFS.Space.Total; total > 0 {
		return min(int64(total/hundredPercent*cachePercent), maxCacheBytes)
	}
	return maxCacheBytes
}
