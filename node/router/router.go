// Package router forwards HTTP requests from outside the cluster to Pods. It runs as a separate process on each node
// that serves HTTP, so that no connection is dropped when the agent is restarted or upgraded. The agent configures it
// through a Client. The router keeps serving while the agent is down. DESIGN.md says why it is built like this. Start
// at Run, and at exchange.serve for one request.
package router

import (
	"context"
	"crypto/tls"
	"fmt"
	"hash/maphash"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/internal/gctune"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

// gcPercent lets garbage grow to four times the live heap, which is small. Compared with Go's default, this setting
// costs about 20 MB and saves 10% of CPU time. An idle router returns that memory.
const gcPercent = 400

// Config configures a Router.
type Config struct {
	// Dir is shared by the agent and all routers of a node. It holds their sockets and their saved state.
	Dir string
	// Number orders the routers of a node: each router takes over from the routers with lower numbers.
	Number    int
	Program   string     // identifies the binary, for Status
	Address   netip.Addr // where to listen; zero: on all addresses of the node
	AccessLog io.Writer  // receives the access log
	Log       *slog.Logger

	Relay netip.AddrPort // where the relay for IPv6 clients listens; zero: there is none
	// OnRelayOpen is called when the relay no longer needs CAP_NET_RAW. It may be nil.
	OnRelayOpen func()
}

// Router is a reverse proxy, configured through Updates. Its methods are safe for concurrent use.
type Router struct {
	Config
	table              atomic.Pointer[routingTable]
	draining           atomic.Bool  // another router has taken over: each connection closes after its next response
	checkedAt          atomic.Int64 // the Unix time of a load balancer's last health check
	backendProbe       backendProbe
	listeners          *listenerSet
	relay              *ipv6Relay
	metrics            *metrics
	traffic            trafficCounter
	urlSeed            maphash.Seed
	accessLog          *accessLog
	mirrors            *mirrorSender
	rateLimiter        *rateLimiter
	authTransports     *authTransports
	defaultCertificate func() (*tls.Certificate, error)
	dirty              wakeup.Signal       // there are changes to save
	heldBytes          *semaphore.Weighted // see maxHeldBytes

	// Tests override these; see the constants.
	drainTimeout    time.Duration
	handoverTimeout time.Duration
	maxHold         time.Duration

	mu       sync.Mutex
	config   *State                   // guarded by mu
	version  uint64                   // guarded by mu
	vhosts   map[string]*virtualHost  // by ingress.Host.Key; guarded by mu
	services map[ServiceName]*service // guarded by mu; none is ever removed, since routes point to them
	removed  []*endpoint              // those that may still have requests; guarded by mu
	// Parsed Secrets, keyed by the reference to them; guarded by mu.
	certificates map[ingress.Secret]*certificate
	users        map[ingress.BasicAuth]*basicAuthUsers
}

// routingTable is the routing table that requests use. It is immutable; an update replaces it.
type routingTable struct {
	vhosts     map[int32]map[string]*virtualHost // by port and name
	ingresses  map[string]*virtualHost           // the virtual hosts of httpPort that Ingresses name, by name
	challenges map[string]string
	settings   Settings
	updatedAt  time.Time
}

// New returns a Router that serves nothing yet.
func New(cfg Config) *Router {
	r := &Router{
		Config:             cfg,
		relay:              &ipv6Relay{Relay: relay.New(cfg.Log), config: cfg},
		metrics:            newMetrics(),
		urlSeed:            maphash.MakeSeed(),
		accessLog:          newAccessLog(cfg.AccessLog),
		mirrors:            newMirrorSender(),
		rateLimiter:        newRateLimiter(),
		authTransports:     newAuthTransports(),
		defaultCertificate: newDefaultCertificate(),
		dirty:              wakeup.New(),
		heldBytes:          semaphore.NewWeighted(maxHeldBytes),
		maxHold:            ingress.MaxHold,
		drainTimeout:       drainTimeout,
		handoverTimeout:    handoverTimeout,
		config:             NewState(),
		vhosts:             map[string]*virtualHost{},
		services:           map[ServiceName]*service{},
		certificates:       map[ingress.Secret]*certificate{},
		users:              map[ingress.BasicAuth]*basicAuthUsers{},
	}
	r.listeners = newListenerSet(r)
	r.backendProbe.requested = wakeup.New()
	r.table.Store(&routingTable{})
	return r
}

// Run serves until ctx ends, and then finishes the requests in flight.
func Run(ctx context.Context, cfg Config) error {
	debug.SetGCPercent(gcPercent)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return gctune.Trim(ctx) })
	g.Go(func() error { return New(cfg).run(ctx) })
	return g.Wait()
}

func (r *Router) run(ctx context.Context) error {
	tookOver, err := r.takeOver(ctx)
	if err != nil {
		return fmt.Errorf("take over from another router: %w", err)
	}
	if !tookOver { // no router is running
		r.restore()
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, loop := range []func(context.Context) error{
		r.serveControl, r.serveHandovers, r.saveLoop, r.listeners.run, r.relay.run, r.accessLog.run, r.probeLoop,
	} {
		g.Go(func() error { return loop(ctx) })
	}
	err = g.Wait()
	r.mirrors.running.Wait()
	return err
}

// Apply changes what is served. When it returns, removed endpoints get no more requests.
func (r *Router) Apply(u *Update) Status {
	r.mu.Lock()
	toDrain, deleted := r.setServices(u)
	r.invalidateSecrets(u)
	stale := r.config.merge(u)
	r.rebuild(stale)
	for _, name := range deleted { // last, because the old routes may lead to them
		toDrain = append(toDrain, r.service(name).set(nil)...)
	}
	r.rememberRemoved(toDrain)
	wanted := r.wantedPorts()
	if u.RelayPorts != nil {
		r.relay.SetPorts(u.RelayPorts)
	}
	r.version++
	r.mu.Unlock()
	r.listeners.setPorts(wanted)
	drainEndpoints(toDrain, r.drainTimeout)
	r.dirty.Send()
	return r.Status()
}

// setServices updates the endpoints of the Services that exist. It returns the endpoints that it has removed, and the
// Services that no longer exist. The caller holds mu.
func (r *Router) setServices(u *Update) (toDrain []*endpoint, deleted []ServiceName) {
	deleted = slices.Clone(u.RemovedServices)
	if u.Full {
		deleted = slices.Collect(maps.Keys(r.config.Services))
	}
	successors := r.successors(u)
	for _, svc := range u.Services {
		svc.isSuccessor = successors[svc.ServiceName]
		toDrain = append(toDrain, r.service(svc.ServiceName).set(&svc)...)
		deleted = slices.DeleteFunc(deleted, func(name ServiceName) bool { return name == svc.ServiceName })
	}
	return toDrain, deleted
}

// service returns the entry that routes point to for a Service, even if the Service does not exist. The caller holds
// mu.
func (r *Router) service(name ServiceName) *service {
	if r.services[name] == nil {
		r.services[name] = &service{}
	}
	return r.services[name]
}

// invalidateSecrets drops the cached certificates and users of changed Secrets. The caller holds mu.
func (r *Router) invalidateSecrets(u *Update) {
	for _, secret := range u.Secrets {
		delete(r.certificates, secret.Secret)
		maps.DeleteFunc(r.users, func(auth ingress.BasicAuth, _ *basicAuthUsers) bool {
			return auth.Users == secret.Secret
		})
	}
}

// rebuild recreates the stale virtual hosts, then builds a new table from all virtual hosts. The caller holds mu.
func (r *Router) rebuild(stale map[string]bool) {
	compiler := hostCompiler{service: r.service, certificate: r.certificate, users: r.usersFor}
	for key := range stale {
		if old := r.vhosts[key]; old != nil && r.config.Hosts[key] == nil {
			r.metrics.deleteHost(old.Name)
		}
		delete(r.vhosts, key)
		if host := r.config.Hosts[key]; host != nil {
			r.vhosts[key] = compiler.compileHost(host)
			r.vhosts[key].warnAboutCertificates(r.Log, time.Now())
		}
	}
	next := &routingTable{
		vhosts:     map[int32]map[string]*virtualHost{},
		ingresses:  map[string]*virtualHost{},
		challenges: r.config.Challenges,
		settings:   r.config.Settings,
		updatedAt:  time.Now(),
	}
	for _, s := range r.vhosts {
		if next.vhosts[s.Port] == nil {
			next.vhosts[s.Port] = map[string]*virtualHost{}
		}
		next.vhosts[s.Port][s.Name] = s
		if s.Port == httpPort && s.ingresses != nil {
			next.ingresses[s.Name] = s
		}
	}
	r.table.Store(next)
}

// certificate returns the certificate in a Secret, and parses it on first use. The caller holds mu.
func (r *Router) certificate(secret ingress.Secret) *certificate {
	if r.certificates[secret] == nil {
		r.certificates[secret] = newCertificate(secret, r.config.Secrets[secret])
	}
	return r.certificates[secret]
}

// usersFor returns the users that a rule accepts. The caller holds mu.
func (r *Router) usersFor(auth *ingress.BasicAuth) *basicAuthUsers {
	if r.users[*auth] == nil {
		r.users[*auth] = newBasicAuthUsers(auth, r.config.Secrets[auth.Users])
	}
	return r.users[*auth]
}

// wantedPorts returns the ports to serve, with true for ports that use TLS. The caller holds mu.
func (r *Router) wantedPorts() map[int32]bool {
	wanted := map[int32]bool{}
	if r.config.Settings.RelayOnly {
		return wanted
	}
	for _, s := range r.vhosts {
		wanted[s.Port] = wanted[s.Port] || s.TLS != nil
	}
	if port := r.listeners.challengePort; len(r.config.Challenges) > 0 && !wanted[port] {
		wanted[port] = false
	}
	return wanted
}

// Status returns the router's state.
func (r *Router) Status() Status {
	s := Status{
		Number:      r.Number,
		Program:     r.Program,
		Draining:    r.draining.Load(),
		Connections: r.listeners.connections() + int64(r.relay.Connections()),
		Problems:    r.relay.problems(),
		ClosedPorts: r.listeners.closedPorts(),

		HasLoadBalancer: r.hasLoadBalancer(),
		HasRelay:        r.Relay.IsValid(),
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s.Version = r.version
	for _, vhost := range r.vhosts {
		if !r.config.Settings.RelayOnly {
			s.Problems = append(s.Problems, vhost.problems...)
		}
	}
	slices.Sort(s.Problems)
	s.Problems = slices.Compact(s.Problems)
	return s
}
