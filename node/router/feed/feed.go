// Package feed is the agent's side of the HTTP router: it keeps a router running on this node while there is something
// to route, and sends it the Hosts, Services and Secrets that it needs. Start at Feed.
package feed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
	"github.com/mainstay-cluster/mainstay/node/router"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// updateTimeout bounds how long routers may take for an update, so that a hung router does not hold up the rest of
	// the node's network.
	updateTimeout = 5 * time.Second
	// checkInterval is how often the router processes are checked when nothing triggers a check.
	checkInterval = 5 * time.Second
	// startTimeout is how long a router may take to start before that counts as a problem.
	startTimeout = 20 * time.Second
)

// Processes runs routers on this node. Routers outlive the agent, and are restarted after a crash.
type Processes interface {
	Routers(ctx context.Context) ([]runtime.Router, error)
	// StartRouter starts a router from this agent's own binary. relay is its router.Config.Relay.
	StartRouter(ctx context.Context, number int, relay netip.AddrPort) error
	// RemoveRouter stops a router once it has finished its open requests.
	RemoveRouter(ctx context.Context, number int) error
	// Program identifies this agent's binary by its content.
	Program() (string, error)
}

// timing holds a Feed's timeouts and intervals, so that tests can override them.
type timing struct {
	update time.Duration // see updateTimeout
	start  time.Duration // see startTimeout
	listen time.Duration // how long to wait for a new router's socket
	check  time.Duration // see checkInterval
}

// Config configures a Feed.
type Config struct {
	Node      string
	Dir       string         // where routers have their sockets
	Relay     netip.AddrPort // where their relay listens, if the cluster accepts IPv6 clients
	Processes Processes
	Log       *slog.Logger
}

// Feed keeps the routers of this node up to date. Its methods are safe for concurrent use, except that calls of Apply
// must not overlap.
type Feed struct {
	Config
	timing    timing
	jobs      chan updateJob // updates for the routers
	checkNow  wakeup.Signal  // triggers a check of the processes
	updateNow wakeup.Signal  // triggers an update, such as for new Secrets
	started   wakeup.Signal  // see Started

	mu              sync.Mutex
	desired         desiredState    // guarded by mu
	applied         bool            // Apply has been called, so needsRouter is valid; guarded by mu
	needsRouter     bool            // this node should have a router; guarded by mu
	needsRelay      bool            // the router should have a relay; guarded by mu
	needsFullUpdate bool            // routers have missed an update and need a full one; guarded by mu
	unsentSecrets   []router.Secret // not sent to the routers yet; guarded by mu
	statuses        []router.Status // from the routers' last responses; guarded by mu
	isStarting      bool            // there was no router, and none has responded since; guarded by mu
	isOverdue       bool            // no router has responded for longer than a start takes; guarded by mu

	foundNoRouter bool // the last check neither found nor needed a router; used only by supervise

	// The remaining fields are used only by sendUpdates.
	routers          map[int]*routerClient
	unreachableSince time.Time // set while a router is needed but none responds
}

// updateJob is an update for the routers. Its sender waits for the outcome.
type updateJob struct {
	router.Update
	done chan error // capacity 1
}

// routerClient is the client for one router, with the version that the router has reached.
type routerClient struct {
	*router.Client
	timeout time.Duration // for one update
	version uint64        // the router's version after the last update; 0: it needs a full update
}

// New returns a Feed that does nothing until Run.
func New(cfg Config) *Feed {
	return &Feed{
		timing:    timing{update: updateTimeout, start: startTimeout, listen: checkInterval, check: checkInterval},
		Config:    cfg,
		jobs:      make(chan updateJob),
		checkNow:  wakeup.New(),
		updateNow: wakeup.New(),
		desired:   newDesiredState(cfg.Node),
		routers:   map[int]*routerClient{},
		started:   wakeup.New(),
	}
}

// Run sends updates to the routers and supervises their processes until ctx ends. The routers keep running afterwards.
func (f *Feed) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return f.sendUpdates(ctx) })
	g.Go(func() error { return f.supervise(ctx) })
	return g.Wait()
}

// Apply syncs the routers with the network; see routing.Subscriber. When it returns, this node sends no more
// requests to removed endpoints. The error says what is not served.
func (f *Feed) Apply(ctx context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	f.mu.Lock()
	wasNeeded := f.needsRouter
	relayChanged := f.needsRelay != n.Settings.IPv6
	f.needsRelay = n.Settings.IPv6
	f.needsRouter = servesHTTP(n, f.Node) || f.needsRelay
	needed := f.needsRouter
	f.applied = true
	update := f.desired.sync(n, changed)
	f.needsFullUpdate = f.needsFullUpdate || !needed && !wasNeeded
	f.mu.Unlock()
	if needed != wasNeeded || relayChanged {
		f.checkNow.Send()
	}
	if !needed && !wasNeeded {
		return nil
	}
	return f.submit(ctx, update)
}

// AwaitRequests waits until the routers have no requests in flight to the removed endpoints with an address, or until
// ctx is done. Streams do not count.
func (f *Feed) AwaitRequests(ctx context.Context, address netip.Addr) {
	f.mu.Lock()
	statuses := f.statuses
	f.mu.Unlock()
	for _, status := range statuses {
		client := router.NewClient(f.Dir, status.Number)
		if err := client.AwaitRequests(ctx, address); err != nil {
			f.Log.Debug("stopping a Pod that may have requests in flight", "address", address, "err", err)
		}
		client.Close()
	}
}

func servesHTTP(n *nodeproto.Network, node string) bool {
	return len(n.Hosts)+len(n.Challenges) > 0 && n.Peers[node].Router
}

// SetRelayPorts replaces the ports of the relay for IPv6 clients. Until the first call, routers keep those they have.
func (f *Feed) SetRelayPorts(ctx context.Context, ports []relay.Port) {
	ports = append([]relay.Port{}, ports...) // nil would mean no change
	f.mu.Lock()
	f.desired.RelayPorts = ports
	applied := f.applied
	f.mu.Unlock()
	if applied { // otherwise the first Apply sends them
		_ = f.submit(ctx, router.Update{RelayPorts: ports}) // Apply reports problems, and repeats a missed update
	}
}

// submit passes an update to sendUpdates, and waits for the outcome.
func (f *Feed) submit(ctx context.Context, update router.Update) error {
	job := updateJob{Update: update, done: make(chan error, 1)}
	timedOut := errors.New("the HTTP router on this node is not responding")
	ctx, cancel := context.WithTimeoutCause(ctx, f.timing.update, timedOut)
	defer cancel()
	select {
	case f.jobs <- job:
	case <-ctx.Done():
		f.mu.Lock()
		defer f.mu.Unlock()
		f.needsFullUpdate = true // the desired state has moved on, so no later update repeats this change
		f.updateNow.Send()
		return context.Cause(ctx)
	}
	select {
	case err := <-job.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Secrets receives the content of Secrets that Hosts need; see node.Config.
func (f *Feed) Secrets(changed map[ingress.Secret]map[string][]byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for secret, data := range changed {
		f.desired.Secrets[secret] = data
		f.unsentSecrets = append(f.unsentSecrets, router.Secret{Secret: secret, Data: data})
	}
	if f.applied { // until then, a router would get an empty configuration, and close its ports
		f.updateNow.Send()
	}
}

// sendUpdates forwards updates to the routers until ctx ends.
func (f *Feed) sendUpdates(ctx context.Context) error {
	for {
		select {
		case j := <-f.jobs:
			j.done <- f.updateAll(ctx, j.Update)
		case <-f.updateNow:
			if err := f.updateAll(ctx, router.Update{}); err != nil {
				f.Log.Debug("cannot send the latest certificates to the HTTP router", "err", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// updateAll sends an update to all routers concurrently. The error says what is not served.
func (f *Feed) updateAll(ctx context.Context, u router.Update) error {
	numbers, err := router.ListNumbers(f.Dir)
	if err != nil {
		return fmt.Errorf("find the HTTP router: %w", err)
	}
	f.mu.Lock()
	u.Secrets = append(u.Secrets, f.unsentSecrets...)
	f.unsentSecrets = nil
	needed := f.needsRouter
	missedUpdate := f.needsFullUpdate
	f.needsFullUpdate = false
	f.mu.Unlock()
	maps.DeleteFunc(f.routers, func(number int, _ *routerClient) bool {
		return missedUpdate || !slices.Contains(numbers, number)
	})
	for _, number := range numbers {
		if f.routers[number] == nil {
			f.routers[number] = &routerClient{Client: router.NewClient(f.Dir, number), timeout: f.timing.update}
		}
	}
	full := sync.OnceValue(f.fullUpdate)
	statuses := make([]router.Status, len(numbers))
	errs := make([]error, len(numbers))
	var wg sync.WaitGroup
	for i, number := range numbers {
		wg.Go(func() { statuses[i], errs[i] = f.routers[number].send(ctx, &u, full) })
	}
	wg.Wait()
	return f.recordStatuses(statuses, errs, needed)
}

// fullUpdate returns a full update.
func (f *Feed) fullUpdate() *router.Update {
	f.mu.Lock()
	defer f.mu.Unlock()
	return new(f.desired.FullUpdate())
}

// send sends an update to a router, or a full update if the router has missed one.
func (c *routerClient) send(
	ctx context.Context, u *router.Update, full func() *router.Update,
) (status router.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if c.version > 0 {
		if status, err = c.Update(ctx, u); err == nil && status.Version == c.version+1 {
			c.version++
			return status, nil
		}
	}
	status, err = c.Update(ctx, full())
	c.version = status.Version
	return status, err
}

// recordStatuses stores the statuses of the routers, and returns the problems of the newest router.
func (f *Feed) recordStatuses(statuses []router.Status, errs []error, needed bool) error {
	var alive []router.Status
	for i, status := range statuses {
		if errs[i] != nil {
			continue
		}
		alive = append(alive, status)
		if status.Draining && status.Connections == 0 {
			f.checkNow.Send()
		}
	}
	f.mu.Lock()
	f.statuses = alive
	isMissing := needed && len(alive) == 0
	if f.isStarting && !isMissing {
		f.started.Send()
	}
	f.isStarting = isMissing && (f.isStarting || len(statuses) == 0)
	f.isOverdue = isMissing && f.hasWaitedForStart()
	needsRelay := f.needsRelay
	f.mu.Unlock()
	isRunning := len(alive) > 0 && (!needsRelay || alive[len(alive)-1].HasRelay)
	if !needed || isRunning {
		f.unreachableSince = time.Time{}
	}
	if !needed {
		return nil
	}
	if !isRunning {
		f.checkNow.Send()
		return f.unreachableError(errs)
	}
	newest := alive[len(alive)-1]
	if newest.Draining || len(newest.Problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(newest.Problems, "; "))
}

// unreachableError returns an error if no router has responded for too long.
func (f *Feed) unreachableError(errs []error) error {
	if f.unreachableSince.IsZero() {
		f.unreachableSince = time.Now()
	}
	if !f.hasWaitedForStart() {
		return nil
	}
	return errors.Join(append(errs, errors.New("the HTTP router on this node is not running"))...)
}

func (f *Feed) hasWaitedForStart() bool {
	return !f.unreachableSince.IsZero() && time.Since(f.unreachableSince) >= f.timing.start
}
