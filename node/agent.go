// Package node is the agent: it runs the Pods that servers have bound to this node and reports their status. It never
// decides where Pods run. It stops a Pod only when a server says so, when the Pod must be evicted, or when the node
// shuts down. If no server is reachable, all Pods keep running. DESIGN.md says how one Pod is driven. Start at Run; all
// policy about one Pod is in nextAction. This package is only the core: features attach to it through package hook.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/hostnet"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/events"
	"github.com/mainstay-cluster/mainstay/node/files"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/status"
)

const (
	// maxConcurrentStarts is enough to keep a two-core engine busy. More would only slow each Pod down.
	maxConcurrentStarts = 6
	// initialStatusWait is how long the node's registration waits for readiness probes.
	initialStatusWait = time.Second
	// serverWaitAtStartup is how long workers wait for a server after the agent's start. The wait avoids restarting
	// Pods that were deleted in the meantime. It is short so that crashed Pods come back soon.
	serverWaitAtStartup = 2 * time.Second
	// engineNotReadyAfter is how long the engine may be unresponsive before the node is no longer Ready and gets no new
	// Pods. An engine restart takes less time than this. Running Pods are left alone.
	engineNotReadyAfter = 20 * time.Second
)

// Config is what an agent needs.
type Config struct {
	Name    string     // name of the node
	Cluster string     // ID of the cluster
	Address string     // host:port where logs.Handler is served; "" if it is not
	Version string     // Mainstay's version, shown in the node's kubelet version
	NodeIP  netip.Addr // the node's address; defaults to HostIP()
	DataDir string     // directory for the Pod range and the checkpoint; if "", neither is saved
	Client  *nodeproto.Client
	// ServersChanged, if not nil, is called with the addresses of all servers whenever they change.
	ServersChanged func(servers []string)
	// ServerCAReported, if not nil, is called after each poll with the identifier of the servers' CA.
	ServerCAReported func(mark string)
	Runtime          runtime.Runtime
	// Features returns what attaches to the core: see package features. It may be nil.
	Features func(*hook.Node) []hook.Feature
	// Reserved lists the resources that are set aside for the system. If memory is not listed, the runtime's estimate
	// applies.
	Reserved corev1.ResourceList
	// Shutdown, if not nil, can stop this agent's Pods.
	Shutdown    *Shutdown
	Subscribers []routing.Subscriber // apply the cluster's network on this node
	Ping        routing.Ping         // see routing.Config
	// ScanHost returns the networks that the cluster's ranges must not overlap. If nil, there are none.
	ScanHost func() (hostnet.Host, error)
	Metrics  *prometheus.Registry // if nil, no metrics are registered
	Log      *slog.Logger
	// Secrets, if not nil, is called with the data of Secrets that the cluster's ingress hosts need, as soon as they
	// are known and at each change. A Secret that does not exist has nil data. Nodes without a router get no Secrets.
	// The function must not block.
	Secrets func(changed map[ingress.Secret]map[string][]byte)
	// BootTime is when the host has booted. If it is zero, the node does not report that.
	BootTime time.Time
	// ShutDownRouter, if not nil, returns once load balancers no longer send clients to the node's router.
	ShutDownRouter func(context.Context)
}

// agent owns the workers.
type agent struct {
	cfg            Config
	deps           *workerDeps
	group          *errgroup.Group
	releaseWorkers func() // lets the workers act; may be called repeatedly
	storeID        string // ID of the servers' store that the node is registered with; belongs to pollPods
	// rangesAccepted is closed by acceptRanges. Until then, the host's network stays untouched.
	rangesAccepted chan struct{}
	acceptRanges   func()

	mu                 sync.Mutex
	workers            map[types.UID]*podWorker // guarded by mu
	podVersions        map[types.UID]string     // each Pod's last received resourceVersion; guarded by mu
	tombstones         map[types.UID]uint64     // removed Pods, with the first relist that omits them; guarded by mu
	podsSynced         bool                     // a server has said which Pods it wants here; guarded by mu
	orphansCleaned     map[types.UID]bool       // Pods whose leftover files were removed; guarded by mu
	state              nodeState                // guarded by mu
	lastEngineResponse time.Time                // when the engine last responded; guarded by mu
	network            runtime.Network          // last assigned address ranges, or zero; guarded by mu
	lastNodeStatus     corev1.NodeStatus        // the node's status as last sent; guarded by mu
	hasFullStatus      bool                     // features have filled in their part of it; guarded by mu
	reregister         wakeup.Signal            // a server has responded that it does not know the node
	statusDirty        wakeup.Signal            // the node's status must be sent immediately
}

// Run runs the agent. It returns nil when ctx is done, after everything it started has returned. Containers keep
// running.
func Run(ctx context.Context, cfg Config) error {
	a, err := newAgent(cfg)
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	a.group = g
	// Events come first: the runtime must inspect again whatever it has inspected before it followed them.
	g.Go(func() error { return a.deps.relister.watchEvents(ctx, a.dispatchContainerExit) })
	first, ok := a.initialRelist(ctx)
	if !ok {
		return g.Wait()
	}
	a.acceptRangesOf(first.Pods)
	a.dispatchRelist(ctx, first)
	a.deps.checkpoint.ForgetPods(func(uid types.UID) bool {
		return !slices.ContainsFunc(first.Pods, func(p runtime.Pod) bool { return p.Pod.UID == uid })
	})
	if cfg.Shutdown != nil {
		cfg.Shutdown.agent.Store(a)
	}
	a.cfg.Log.Info("agent started", "node", cfg.Name, "engine", a.state.Info.Engine, "pods", len(first.Pods))
	for _, run := range a.tasks() {
		g.Go(func() error { return run(ctx) })
	}
	if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("agent of node %s: %w", cfg.Name, err)
	}
	return nil
}

// tasks returns those of the core and of all features.
func (a *agent) tasks() []hook.Task {
	tasks := []hook.Task{
		func(ctx context.Context) error {
			return a.deps.relister.run(ctx, func(l relistResult) { a.dispatchRelist(ctx, l) })
		},
		a.runRouting,
		a.deps.files.Run,
		a.deps.statusManager.Run,
		a.deps.recorder.Run,
		a.deps.files.Tokens.Run,
		a.pollPods,
		a.runNodeStatusSync,
		a.deps.checkpoint.Run,
		a.runNetworkRepair,
		a.releaseWorkersAfterTimeout,
	}
	for _, feature := range a.deps.hooks {
		tasks = append(tasks, feature.Tasks...)
	}
	return tasks
}

// newAgent returns an agent that has not started yet.
func newAgent(cfg Config) (*agent, error) {
	if cfg.Name == "" || cfg.Cluster == "" || cfg.Client == nil || cfg.Runtime == nil || cfg.Log == nil {
		return nil, errors.New("an agent needs a node name, a cluster ID, a client, a runtime and a logger")
	}
	deps := newWorkerDeps(&cfg)
	a := &agent{
		cfg:            cfg,
		deps:           deps,
		releaseWorkers: sync.OnceFunc(func() { close(deps.released) }),
		reregister:     wakeup.New(),
		statusDirty:    wakeup.New(),
		rangesAccepted: make(chan struct{}),
		workers:        map[types.UID]*podWorker{},
		podVersions:    map[types.UID]string{},
		tombstones:     map[types.UID]uint64{},
		orphansCleaned: map[types.UID]bool{},
	}
	a.acceptRanges = sync.OnceFunc(func() { close(a.rangesAccepted) })
	a.attachFeatures()
	deps.files = files.New(files.Config{
		Node:                 cfg.Name,
		Client:               cfg.Client,
		Log:                  cfg.Log,
		Changed:              a.filesChanged,
		RouterSecretsChanged: cfg.Secrets,
	})
	deps.workers = a.allWorkers
	deps.statusManager.OnAcknowledged = a.removalAcknowledged
	deps.statusManager.OnError = a.reregisterIfUnknown
	return a, nil
}

// newWorkerDeps returns the dependencies that the workers share, except the routes and files.
func newWorkerDeps(cfg *Config) *workerDeps {
	m := newMetrics(cfg.Metrics)
	return &workerDeps{
		rt:            cfg.Runtime,
		client:        cfg.Client,
		node:          cfg.Name,
		hostIPs:       hostIPs(cfg.NodeIP),
		relister:      newRelister(cfg.Runtime, cfg.Log, m),
		recorder:      events.NewRecorder(cfg.Name, cfg.Client, cfg.Log),
		statusManager: status.NewManager(cfg.Name, cfg.Client, cfg.Log),
		checkpoint:    checkpoint.Load(cfg.DataDir, cfg.Log),
		startLimiter:  newStartLimiter(maxConcurrentStarts),
		execSlots:     make(chan struct{}, maxConcurrentExecs),
		metrics:       m,
		log:           cfg.Log,
		released:      make(chan struct{}),
	}
}

// initialRelist waits until the engine responds, since nothing can be done without it. ok is false if ctx is done
// before the engine responds.
func (a *agent) initialRelist(ctx context.Context) (result relistResult, ok bool) {
	start := time.Now()
	var logged, reported bool
	onUnresponsive := func(err error) {
		if !logged {
			a.cfg.Log.Warn("the container engine is not responding; is it running?", "err", err)
			logged = true
		}
		if !reported && time.Since(start) >= engineNotReadyAfter {
			reported = a.reportEngineUnresponsive(ctx, err)
		}
	}
	for wait := runtime.RetryBackoff.First; ; wait = runtime.RetryBackoff.Next(wait) {
		stopWatching := watchForSlowEngine(onUnresponsive)
		info, err := a.engineInfo(ctx)
		stopWatching()
		if err == nil {
			a.state.Info, a.lastEngineResponse = info, time.Now()
			a.deps.hooks.measured(info.Available)
			a.restoreNetwork(ctx)
			result = a.deps.relister.relist(ctx, onUnresponsive)
			if result.Err == nil {
				a.state.Reserved = reservedResources(a.cfg.Reserved, info, result.Pods)
				a.deps.allocatable = allocatable(info, a.state.Reserved)
				return result, true
			}
			err = result.Err
		}
		if ctx.Err() != nil {
			return relistResult{}, false
		}
		onUnresponsive(err)
		if !backoff.Sleep(ctx, wait) {
			return relistResult{}, false
		}
	}
}

// engineInfo asks the engine about itself and the host.
func (a *agent) engineInfo(ctx context.Context) (runtime.Info, error) {
	info, err := runtime.InfoOf(ctx, a.cfg.Runtime)
	defaultArchitecture(&info)
	return info, err
}

// releaseWorkersAfterTimeout lets the workers act even if no server has responded in time.
func (a *agent) releaseWorkersAfterTimeout(ctx context.Context) error {
	if backoff.Sleep(ctx, serverWaitAtStartup) {
		a.releaseWorkers()
	}
	return nil
}
