// Package node is the agent: it runs the Pods that servers have bound to this node and reports their status. It never
// decides where Pods run, and stops one only when a server says so or it must be evicted: without servers everything
// keeps running. DESIGN.md says how one Pod is driven. Start at Run; all policy about one Pod is in next.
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

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/files"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/session"
)

const (
	// startsAtOnce is enough concurrent starts to keep a two-core engine busy. More would only slow each Pod down.
	startsAtOnce = 6
	// settleTime is how long the node's registration waits for readiness probes and the list of images.
	settleTime = time.Second
	// actAlone is how long workers wait for a server after the agent's start. The wait avoids restarting Pods that were
	// deleted in the meantime. It is short so that crashed Pods come back soon.
	actAlone = 2 * time.Second
	// silentIsNotReady is how long the engine may be silent before the node is no longer Ready and gets no new Pods. An
	// engine restart takes less time than this. Running Pods are left alone.
	silentIsNotReady = 20 * time.Second
)

// Config is what an agent needs.
type Config struct {
	Name    string     // of the node
	Cluster string     // ID of the cluster
	Address string     // host:port where LogHandler is served; "" if it is not
	Version string     // of Mainstay, shown as the node's kubelet version
	NodeIP  netip.Addr // zero: HostIP
	DataDir string     // stores the Pod range for restarts without a server; "" stores nothing
	Client  *link.Client
	// Learned, if not nil, is called with the addresses of all servers whenever they change.
	Learned func(servers []string)
	// Told, if not nil, is called after each poll with the identifier of the servers' CA.
	Told    func(mark string)
	Runtime runtime.Runtime
	// Sessions is run by the agent, and served at Address by the caller. If nil, nobody can enter the Pods.
	Sessions *session.Manager
	// Eviction says when Pods are evicted and the disk is cleaned. With the zero value, that never happens.
	Eviction eviction.Settings
	Routers  []routing.Router // apply the cluster's network on this node
	Ping     routing.Ping     // see routing.Config
	// PortUsers reports which of the given ports, such as 80/TCP, are in use at an address of this machine. It maps
	// each to the name of the program that uses it. If nil, no conflicts with LoadBalancers and HTTP routers are
	// reported.
	PortUsers func(at netip.Addr, ports map[string]bool) (map[string]string, error)
	// Networks returns the local networks in which this machine can answer for addresses of LoadBalancers. If nil, it
	// answers for none.
	Networks func() []string
	Metrics  *prometheus.Registry // nil: none are registered
	Log      *slog.Logger
	// Secrets, if not nil, is called with the data of Secrets that the cluster's Hosts need, as soon as they are known
	// and at each change. A Secret that does not exist has nil data. Nodes without a router get no Secrets. The
	// function must not block.
	Secrets func(changed map[ingress.Secret]map[string][]byte)
}

// agent owns the workers.
type agent struct {
	cfg     Config
	tools   *tools
	group   *errgroup.Group
	pull    *puller
	keep    *keeper
	archive *archive
	relief  relief
	act     func() // lets the workers act; may be called repeatedly
	store   string // ID of the servers' store that the node is registered with; belongs to poll
	// listed is closed once the images are known; belongs to watchImages.
	listed chan struct{}

	mu       sync.Mutex
	workers  map[types.UID]*worker // guarded by mu
	have     map[types.UID]string  // resourceVersions as last given by a server; guarded by mu
	buried   map[types.UID]uint64  // removed Pods, with the first look that no longer shows them; guarded by mu
	heard    bool                  // a server has said which Pods it wants here; guarded by mu
	swept    map[types.UID]bool    // Pods whose leftover files were removed; guarded by mu
	vitals   vitals                // guarded by mu
	answered time.Time             // when the engine last answered; guarded by mu
	network  runtime.Network       // as last given by a server, zero if there is none; guarded by mu
	sent     corev1.NodeStatus     // the node's status as last sent; guarded by mu
	lost     chan struct{}         // capacity 1: a server has answered that it does not know the node
	news     chan struct{}         // capacity 1: the node's status must be sent at once
}

// Run runs the agent. It returns nil when ctx ends, after everything it started has returned. Containers keep running.
func Run(ctx context.Context, cfg Config) error {
	a, err := newAgent(cfg)
	if err != nil {
		return err
	}
	first, ok := a.firstLook(ctx)
	if !ok {
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	a.group = g
	a.deliver(ctx, first)
	a.tools.ledger.forget(func(uid types.UID) bool {
		return !slices.ContainsFunc(first.Pods, func(p runtime.Pod) bool { return p.Pod.UID == uid })
	})
	a.cfg.Log.Info("agent started", "node", cfg.Name, "engine", a.vitals.Info.Engine, "pods", len(first.Pods))
	for _, part := range []func(context.Context) error{
		func(ctx context.Context) error {
			return a.tools.looker.run(ctx, func(l look) { a.deliver(ctx, l) })
		},
		func(ctx context.Context) error { return a.tools.looker.follow(ctx, a.ended) },
		a.tools.routes.Run,
		a.tools.files.Run,
		a.tools.reporter.run,
		a.tools.recorder.run,
		a.pull.run,
		a.keep.run,
		a.tools.files.Tokens.Run,
		a.archive.run,
		a.poll,
		a.watchNode,
		a.watchImages,
		a.watchDisk,
		a.relieveMemory,
		a.relieveDisk,
		a.tools.ledger.run,
		a.reportUsage,
		a.keepNetwork,
		a.actAlone,
		a.serveSessions,
	} {
		g.Go(func() error { return part(ctx) })
	}
	if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("agent of node %s: %w", cfg.Name, err)
	}
	return nil
}

// newAgent returns an agent that has not started yet.
func newAgent(cfg Config) (*agent, error) {
	if cfg.Name == "" || cfg.Cluster == "" || cfg.Client == nil || cfg.Runtime == nil || cfg.Log == nil {
		return nil, errors.New("an agent needs a node name, a cluster id, a client, a runtime and a log")
	}
	t := newTools(&cfg)
	a := &agent{
		cfg:     cfg,
		tools:   t,
		act:     sync.OnceFunc(func() { close(t.released) }),
		lost:    make(chan struct{}, 1),
		news:    make(chan struct{}, 1),
		listed:  make(chan struct{}),
		pull:    newPuller(t),
		keep:    newKeeper(t),
		archive: newArchive(t),
		vitals:  vitals{Strain: strain{Watch: eviction.Watch{Settings: cfg.Eviction}}},
		relief:  newRelief(),
		workers: map[types.UID]*worker{},
		have:    map[types.UID]string{},
		buried:  map[types.UID]uint64{},
		swept:   map[types.UID]bool{},
	}
	routers := cfg.Routers
	if cfg.Secrets != nil {
		routers = append(slices.Clone(routers), a.secretsOfHosts())
	}
	t.routes = routing.New(routing.Config{
		Node:     cfg.Name,
		Client:   cfg.Client,
		Routers:  routers,
		Ping:     cfg.Ping,
		DataDir:  cfg.DataDir,
		Log:      cfg.Log,
		Metrics:  cfg.Metrics,
		Troubled: a.reportSoon,
	})
	t.files = files.New(files.Config{
		Node:    cfg.Name,
		Client:  cfg.Client,
		Log:     cfg.Log,
		Changed: a.filesChanged,
		Served:  cfg.Secrets,
	})
	t.workers = a.all
	t.reporter.acknowledged = a.acknowledged
	t.reporter.lost = a.noticeLost
	a.pull.changed = a.reportSoon
	return a, nil
}

// newTools returns the dependencies that the workers share, except the routes and files.
func newTools(cfg *Config) *tools {
	m := newMetrics(cfg.Metrics)
	if cfg.Sessions == nil {
		cfg.Sessions = session.New(cfg.Runtime, "", cfg.Log)
	}
	return &tools{
		rt:       cfg.Runtime,
		client:   cfg.Client,
		node:     cfg.Name,
		hostIPs:  hostIPs(cfg.NodeIP),
		looker:   newLooker(cfg.Runtime, cfg.Log, m),
		recorder: newRecorder(cfg.Name, cfg.Client, cfg.Log),
		reporter: newReporter(cfg.Name, cfg.Client, cfg.Log),
		ledger:   loadLedger(cfg.DataDir, cfg.Log),
		slots:    newSlots(startsAtOnce),
		execs:    make(chan struct{}, maxExecs),
		sessions: cfg.Sessions,
		metrics:  m,
		log:      cfg.Log,
		mounted:  make(chan struct{}, 1),
		released: make(chan struct{}),
	}
}

// firstLook waits until the engine answers, since nothing can be done without it. ok is false if ctx ended first.
func (a *agent) firstLook(ctx context.Context) (got look, ok bool) {
	var wait time.Duration
	begun := time.Now()
	reported := false
	for {
		info, err := a.info(ctx)
		if err == nil {
			a.vitals.Info, a.answered = info, time.Now()
			a.notePressure(info.Room, a.answered)
			a.tools.allocatable = allocatable(info)
			a.recallNetwork(ctx)
			if got = a.tools.looker.once(ctx); got.Err == nil {
				return got, true
			}
			err = got.Err
		}
		if ctx.Err() != nil {
			return look{}, false
		}
		if wait == 0 {
			a.cfg.Log.Warn("the container engine does not answer; is it running?", "err", err)
		}
		if !reported && time.Since(begun) >= silentIsNotReady {
			reported = a.reportSilence(ctx, err)
		}
		wait = double(wait, firstRetry, maxRetry)
		if !pause(ctx, wait) {
			return look{}, false
		}
	}
}

// info asks the engine about itself and the host.
func (a *agent) info(ctx context.Context) (runtime.Info, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lookTimeout, errEngineSilent)
	defer cancel()
	info, err := a.cfg.Runtime.Info(ctx)
	architecture(&info)
	return info, err
}

// actAlone lets the workers act even if no server has answered in time.
func (a *agent) actAlone(ctx context.Context) error {
	if pause(ctx, actAlone) {
		a.act()
	}
	return nil
}
