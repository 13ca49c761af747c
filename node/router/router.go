// Package router forwards HTTP requests from outside the cluster to Pods. It runs as a process of its own on each node
// that serves, so that no connection ends when the agent is restarted or upgraded. The agent tells it through a Client
// what to serve. It keeps serving while the agent is down. DESIGN.md says why it is built like this. Start at Run, and
// at exchange.serve for one request.
package router

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/ingress"
)

// gcPercent lets garbage grow to four times the live heap, which is small. That takes some 20 MB and saves a tenth of
// the processor time of Go's default.
const gcPercent = 400

// Config configures a Router.
type Config struct {
	// Dir is shared by the agent and all routers of a node. It holds their sockets and their saved state.
	Dir string
	// Number orders the routers of a node: each takes over from those with lower ones.
	Number  int
	Program string     // identifies the program, for Status
	Address netip.Addr // where to listen; zero: on all addresses of the machine
	Access  io.Writer  // receives the access log
	Log     *slog.Logger
}

// Router serves what Updates say. Its methods are safe for concurrent use.
type Router struct {
	Config
	table   atomic.Pointer[table]
	leaving atomic.Bool // another router has taken over: connections end with their next answer
	ports   *ports
	metrics *metrics
	access  *accessLog
	mirrors *mirrors
	standIn func() (*tls.Certificate, error)
	unsaved chan struct{} // capacity 1: there are changes to save

	lastSent time.Duration // see the constant

	mu       sync.Mutex
	known    *knowledge               // guarded by mu
	version  uint64                   // guarded by mu
	sites    map[string]*site         // by ingress.Host.Key; guarded by mu
	services map[ServiceName]*service // guarded by mu; none is ever removed, since routes point to them
	// Parsed Secrets, keyed by the reference to them; guarded by mu.
	certificates map[ingress.Secret]*certificate
	users        map[ingress.BasicAuth]*users
}

// table is the routing table that requests use. It is immutable; an update replaces it.
type table struct {
	sites      map[int32]map[string]*site // by port and name
	challenges map[string]string
	settings   Settings
}

// New returns a Router that serves nothing yet.
func New(cfg Config) *Router {
	r := &Router{
		Config:       cfg,
		metrics:      newMetrics(),
		access:       newAccessLog(cfg.Access),
		mirrors:      newMirrors(),
		standIn:      newStandIn(),
		unsaved:      make(chan struct{}, 1),
		lastSent:     lastSent,
		known:        newKnowledge(),
		sites:        map[string]*site{},
		services:     map[ServiceName]*service{},
		certificates: map[ingress.Secret]*certificate{},
		users:        map[ingress.BasicAuth]*users{},
	}
	r.ports = newPorts(r)
	r.table.Store(&table{})
	return r
}

// Run serves until ctx ends, and then finishes the requests that are under way.
func Run(ctx context.Context, cfg Config) error {
	debug.SetGCPercent(gcPercent)
	return New(cfg).run(ctx)
}

func (r *Router) run(ctx context.Context) error {
	if err := r.begin(ctx); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, part := range []func(context.Context) error{
		r.serveControl, r.serveSuccessors, r.keep, r.ports.run, r.access.run,
	} {
		g.Go(func() error { return part(ctx) })
	}
	err := g.Wait()
	r.mirrors.all.Wait()
	return err
}

// Apply changes what is served. When it returns, removed endpoints get no more requests.
func (r *Router) Apply(u *Update) Status {
	r.mu.Lock()
	gone := r.setServices(u)
	r.forgetSecrets(u)
	stale := r.known.merge(u)
	r.rebuild(stale)
	wanted := r.wantedPorts()
	r.version++
	r.mu.Unlock()
	r.ports.want(wanted)
	retire(gone, r.lastSent)
	select {
	case r.unsaved <- struct{}{}:
	default:
	}
	return r.Status()
}

// setServices brings the endpoints in line with an update, and returns those that are gone. The caller holds mu.
func (r *Router) setServices(u *Update) (gone []*endpoint) {
	removed := u.GoneServices
	if u.Whole {
		removed = slices.Collect(maps.Keys(r.known.services))
	}
	for _, svc := range u.Services {
		gone = append(gone, r.service(svc.ServiceName).set(append([]Port{}, svc.Ports...))...)
		removed = slices.DeleteFunc(removed, func(name ServiceName) bool { return name == svc.ServiceName })
	}
	for _, name := range removed {
		gone = append(gone, r.service(name).set(nil)...)
	}
	return gone
}

// service returns the entry that routes point to for a Service, even if the Service does not exist. The caller holds
// mu.
func (r *Router) service(name ServiceName) *service {
	if r.services[name] == nil {
		r.services[name] = &service{}
	}
	return r.services[name]
}

// forgetSecrets drops the cached certificates and users of changed Secrets. The caller holds mu.
func (r *Router) forgetSecrets(u *Update) {
	for _, secret := range u.Secrets {
		delete(r.certificates, secret.Secret)
		maps.DeleteFunc(r.users, func(auth ingress.BasicAuth, _ *users) bool { return auth.Users == secret.Secret })
	}
}

// rebuild recreates the stale sites, then builds a new table from all sites. The caller holds mu.
func (r *Router) rebuild(stale map[string]bool) {
	makes := maker{service: r.service, certificate: r.certificate, users: r.usersOf}
	for key := range stale {
		if old := r.sites[key]; old != nil && r.known.hosts[key] == nil {
			r.metrics.forget(old.Name)
		}
		delete(r.sites, key)
		if host := r.known.hosts[key]; host != nil {
			r.sites[key] = makes.site(host)
			r.sites[key].warn(r.Log, time.Now())
		}
	}
	next := &table{
		sites:      map[int32]map[string]*site{},
		challenges: r.known.challenges,
		settings:   r.known.settings,
	}
	for _, s := range r.sites {
		if next.sites[s.Port] == nil {
			next.sites[s.Port] = map[string]*site{}
		}
		next.sites[s.Port][s.Name] = s
	}
	r.table.Store(next)
}

// certificate returns the certificate in a Secret, and parses it on first use. The caller holds mu.
func (r *Router) certificate(secret ingress.Secret) *certificate {
	if r.certificates[secret] == nil {
		r.certificates[secret] = newCertificate(secret, r.known.secrets[secret])
	}
	return r.certificates[secret]
}

// usersOf returns the users that a rule accepts. The caller holds mu.
func (r *Router) usersOf(auth *ingress.BasicAuth) *users {
	if r.users[*auth] == nil {
		r.users[*auth] = newUsers(auth, r.known.secrets[auth.Users])
	}
	return r.users[*auth]
}

// wantedPorts returns the ports to serve, with true for ports that use TLS. The caller holds mu.
func (r *Router) wantedPorts() map[int32]bool {
	wanted := map[int32]bool{}
	for _, s := range r.sites {
		wanted[s.Port] = wanted[s.Port] || s.TLS != nil
	}
	if at := r.ports.challengePort; len(r.known.challenges) > 0 && !wanted[at] {
		wanted[at] = false
	}
	return wanted
}

// Status returns the router's state.
func (r *Router) Status() Status {
	s := Status{
		Number:   r.Number,
		Program:  r.Program,
		Leaving:  r.leaving.Load(),
		Open:     r.ports.connections(),
		Problems: r.ports.problems(),
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s.Version = r.version
	for _, site := range r.sites {
		s.Problems = append(s.Problems, site.problems...)
	}
	slices.Sort(s.Problems)
	s.Problems = slices.Compact(s.Problems)
	return s
}

// clientOf returns the client's address, and whether the request came through a trusted proxy.
func (t *table) clientOf(in *http.Request) (client netip.Addr, proxied bool) {
	from, _ := netip.ParseAddrPort(in.RemoteAddr)
	client = from.Addr().Unmap()
	if !t.trusts(client) {
		return client, false
	}
	forwarded := strings.Split(strings.Join(in.Header["X-Forwarded-For"], ","), ",")
	for _, text := range slices.Backward(forwarded) {
		address, err := netip.ParseAddr(strings.TrimSpace(text))
		if err != nil {
			break
		}
		if client = address.Unmap(); !t.trusts(client) {
			break
		}
	}
	return client, true
}

func (t *table) trusts(address netip.Addr) bool {
	return slices.ContainsFunc(t.settings.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(address) })
}

// begin takes over from a running router or, if there is none, restores the state that an earlier run saved.
func (r *Router) begin(ctx context.Context) error {
	taken, err := r.takeOver(ctx)
	if err != nil {
		return fmt.Errorf("take over from another router: %w", err)
	}
	if !taken {
		r.restore()
	}
	return nil
}
