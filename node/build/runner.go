// Package build does a node's part of builds: it builds the image that the servers assign to it, copies built images
// from and to other nodes, and deletes those that the servers discard. It decides none of that itself, and deletes
// nothing while no server responds. Start at Runner.Run and Runner.EnsureImage.
package build

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/keyedmutex"
	"github.com/mainstay-cluster/mainstay/node/wakeup"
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
	BuildContext(context.Context, nodeproto.BuildRequest, io.Writer) error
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
	running   *attempt               // guarded by mu
	finished  nodeproto.BuildRef     // the last attempt that has ended; guarded by mu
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
	if work.Run != r.work.Run {
		r.finished = nodeproto.BuildRef{}
	}
	r.work, r.polled = work, true
	r.discarded = slices.DeleteFunc(r.discarded, func(name string) bool { return !slices.Contains(work.Discard, name) })
	if r.running != nil && r.running.request.Build != work.Run {
		r.running.cancel(errNotWanted)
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
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-prune:
			prune = nil
			r.pruneCache(ctx, cacheLimit(r.cfg.Runtime.Available()))
		case <-r.wakeBuilds:
			if r.runAttempt(ctx, agent) && prune == nil {
				prune = time.After(pruneDelay)
			}
		}
	}
}

// runAttempt runs the attempt that the servers list, and reports whether there was a new one.
func (r *Runner) runAttempt(ctx context.Context, agent Agent) bool {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.mu.Lock()
	ref := r.work.Run
	if ref == (nodeproto.BuildRef{}) || ref == r.finished {
		r.mu.Unlock()
		return false
	}
	a := &attempt{
		Runner:  r,
		agent:   agent,
		request: nodeproto.BuildRequest{Node: r.cfg.Node, Build: ref},
		log:     r.cfg.Log.With("build", ref.Namespace+"/"+ref.Name, "attempt", ref.Attempt),
		cancel:  cancel,
		yield:   make(chan string),
		built:   make(chan struct{}),
	}
	r.running = a
	r.mu.Unlock()
	a.run(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = nil
	if ctx.Err() == nil {
		r.finished = ref
	}
	return true
}

// Yield cancels the running build because of a shortage, and waits until it has stopped. It reports whether there was
// one.
func (r *Runner) Yield(ctx context.Context, shortage eviction.Shortage) bool {
	r.mu.Lock()
	a := r.running
	isBuilding := a != nil && a.isBuilding
	r.mu.Unlock()
	if !isBuilding {
		return false
	}
	select {
	case a.yield <- shortage.Describe():
	case <-a.built:
	case <-ctx.Done():
	}
	select {
	case <-a.built:
	case <-ctx.Done():
	}
	return true
}

// FreeDisk removes the cache of the cluster's builds, unless a build is using it.
func (r *Runner) FreeDisk(ctx context.Context) {
	r.mu.Lock()
	isBuilding := r.running != nil && r.running.isBuilding
	r.mu.Unlock()
	if !isBuilding {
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
