// Package feed is the agent's side of the HTTP router: it keeps a router running on this node while there is something
// to route, and sends it the Hosts, Services and Secrets that it needs. Start at Feed.
package feed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/router"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// updateTimeout bounds how long routers may take for an update, so that a hung one does not hold up the rest of the
	// node's network.
	updateTimeout = 5 * time.Second
	// checkEvery is how often the router processes are checked when nothing triggers a check.
	checkEvery = 5 * time.Second
	// startTime is how long a router may take to start before that counts as a problem.
	startTime = 20 * time.Second
)

// Processes runs routers on this machine. They outlive the agent, and are started again after a crash.
type Processes interface {
	Routers(ctx context.Context) ([]runtime.Router, error)
	// StartRouter starts a router with this agent's own program.
	StartRouter(ctx context.Context, number int) error
	// RemoveRouter stops a router once it has finished its open requests.
	RemoveRouter(ctx context.Context, number int) error
	// Program identifies this agent's program by its content.
	Program() (string, error)
	// HostPorts returns the names of the Pods that use host ports of this machine, by port. Requests to these ports
	// never reach a router.
	HostPorts(ctx context.Context) (map[int32]string, error)
}

// Config configures a Feed.
type Config struct {
	Node      string
	Dir       string // where routers have their sockets
	Processes Processes
	Log       *slog.Logger
}

// Feed keeps the routers of this node up to date. Its methods are safe for concurrent use, except that calls of Apply
// must not overlap.
type Feed struct {
	Config
	jobs chan job      // updates for the routers
	wake chan struct{} // capacity 1: triggers a check of the processes
	news chan struct{} // capacity 1: triggers an update, such as for new Secrets

	mu      sync.Mutex
	picture picture         // guarded by mu
	known   bool            // Apply has been called, so serves is valid; guarded by mu
	serves  bool            // this node should have a router; guarded by mu
	behind  bool            // routers have missed an update and need a full one; guarded by mu
	fresh   []router.Secret // not sent to the routers yet; guarded by mu
	states  []router.Status // from the routers' last answers; guarded by mu
	taken   []string        // a message for each port that a Pod occupies; guarded by mu

	// The rest belongs to sendUpdates.
	routers map[int]*contact
	silent  time.Time // since when no router has answered although one should; zero if one did
}

// job is an update for the routers. Its sender waits for the outcome.
type job struct {
	router.Update
	done chan error // capacity 1
}

// contact is the client for one router, with the version that the router has reached.
type contact struct {
	*router.Client
	version uint64 // the router's version after the last update; 0: it needs a full update
}

// New returns a Feed that does nothing until Run.
func New(cfg Config) *Feed {
	return &Feed{
		Config:  cfg,
		jobs:    make(chan job),
		wake:    make(chan struct{}, 1),
		news:    make(chan struct{}, 1),
		picture: newPicture(),
		routers: map[int]*contact{},
	}
}

// Run sends updates to the routers and supervises their processes until ctx ends. The routers keep running afterwards.
func (f *Feed) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return f.sendUpdates(ctx) })
	g.Go(func() error { return f.tend(ctx) })
	return g.Wait()
}

// Apply brings the routers in line with the network; see routing.Router. When it returns, this node sends no more
// requests to removed endpoints. The error says what is not served.
func (f *Feed) Apply(ctx context.Context, n *link.Network, changed link.NetworkChange) error {
	f.mu.Lock()
	before := f.serves
	f.serves = len(n.Hosts) > 0 && n.Peers[f.Node].Router
	serves := f.serves
	f.known = true
	j := job{Update: f.picture.follow(n, changed), done: make(chan error, 1)}
	f.behind = f.behind || !serves && !before
	f.mu.Unlock()
	if serves != before {
		nudge(f.wake)
	}
	if !serves && !before {
		return nil
	}
	tooLong := errors.New("the HTTP router of this node does not answer")
	ctx, cancel := context.WithTimeoutCause(ctx, updateTimeout, tooLong)
	defer cancel()
	select {
	case f.jobs <- j:
	case <-ctx.Done():
		f.mu.Lock()
		defer f.mu.Unlock()
		f.behind = true // the picture has moved on, so no later update repeats this change
		nudge(f.news)
		return context.Cause(ctx)
	}
	select {
	case err := <-j.done:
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
		f.picture.secrets[secret] = data
		f.fresh = append(f.fresh, router.Secret{Secret: secret, Data: data})
	}
	nudge(f.news)
}

// nudge puts a token into wake, whose capacity is 1, unless there is one.
func nudge(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// sendUpdates forwards updates to the routers until ctx ends.
func (f *Feed) sendUpdates(ctx context.Context) error {
	for {
		select {
		case j := <-f.jobs:
			j.done <- f.updateAll(ctx, j.Update)
		case <-f.news:
			if err := f.updateAll(ctx, router.Update{}); err != nil {
				f.Log.Debug("the HTTP router does not have the newest certificates", "err", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// updateAll sends an update to all routers concurrently. The error says what is not served.
func (f *Feed) updateAll(ctx context.Context, u router.Update) error {
	numbers, err := router.Numbers(f.Dir)
	if err != nil {
		return fmt.Errorf("find the HTTP router: %w", err)
	}
	f.mu.Lock()
	u.Secrets = append(u.Secrets, f.fresh...)
	f.fresh = nil
	serves := f.serves
	behind := f.behind
	f.behind = false
	f.mu.Unlock()
	maps.DeleteFunc(f.routers, func(number int, _ *contact) bool {
		return behind || !slices.Contains(numbers, number)
	})
	for _, number := range numbers {
		if f.routers[number] == nil {
			f.routers[number] = &contact{Client: router.NewClient(f.Dir, number)}
		}
	}
	whole := sync.OnceValue(f.whole)
	states := make([]router.Status, len(numbers))
	errs := make([]error, len(numbers))
	var all sync.WaitGroup
	for i, number := range numbers {
		all.Go(func() { states[i], errs[i] = f.routers[number].send(ctx, &u, whole) })
	}
	all.Wait()
	return f.recordStates(states, errs, serves)
}

// whole returns a full update.
func (f *Feed) whole() *router.Update {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.picture.whole()
}

// send sends an update to a router, or a full update if the router has missed one.
func (c *contact) send(
	ctx context.Context, u *router.Update, whole func() *router.Update,
) (state router.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	if c.version > 0 {
		if state, err = c.Update(ctx, u); err == nil && state.Version == c.version+1 {
			c.version++
			return state, nil
		}
	}
	state, err = c.Update(ctx, whole())
	c.version = state.Version
	return state, err
}

// recordStates stores the states of the routers, and returns the problems of the newest one.
func (f *Feed) recordStates(states []router.Status, errs []error, serves bool) error {
	var alive []router.Status
	for i, state := range states {
		if errs[i] != nil {
			continue
		}
		alive = append(alive, state)
		if state.Leaving && state.Open == 0 {
			nudge(f.wake)
		}
	}
	f.mu.Lock()
	f.states = alive
	taken := f.taken
	f.mu.Unlock()
	if !serves || len(alive) > 0 {
		f.silent = time.Time{}
	}
	if !serves {
		return nil
	}
	if len(alive) == 0 {
		nudge(f.wake)
		return f.missing(errs)
	}
	newest := alive[len(alive)-1]
	problems := slices.Concat(taken, newest.Problems)
	if newest.Leaving || len(problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(problems, "; "))
}

// missing returns an error if no router has answered for too long.
func (f *Feed) missing(errs []error) error {
	if f.silent.IsZero() {
		f.silent = time.Now()
	}
	if time.Since(f.silent) < startTime {
		return nil
	}
	return errors.Join(append(errs, errors.New("the HTTP router of this node does not run"))...)
}
