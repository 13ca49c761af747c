// Package api serves a server's HTTP API: the Kubernetes read API, plans, and the endpoints for agents in node/link. It
// never changes desired state. A request that would is refused, and the answer says where in Git to make the change.
// The package knows neither Raft nor Git: Config has functions for what it needs from them. Start at New and
// (*API).route.
package api

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/api/accounts"
	"github.com/mainstay-cluster/mainstay/api/audit"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/usage"
	"github.com/mainstay-cluster/mainstay/state"
)

// Config configures an API. Only Store and Log are required.
type Config struct {
	Store *state.Store
	Log   *slog.Logger

	// AccountKeys returns the keys for the tokens of service accounts. If nil, Pods get no tokens.
	AccountKeys func() accounts.Keys
	// Tokens are asked in turn for the owner of a bearer token.
	Tokens []TokenAuthenticator
	// Revoked reports whether a client certificate has been revoked. See Identity.Revoked. It may be nil.
	Revoked func(view state.Reader, leaf *x509.Certificate) bool

	// Audit records sensitive reads and refusals. If nil, nothing is recorded.
	Audit *audit.Log
	// Exporter serves /metrics to callers who may read it. If nil, the path does not exist.
	Exporter http.Handler

	// ReadIndex waits until Store has every write that any server acknowledged before the call. If nil, Store is
	// assumed to be up to date.
	ReadIndex func(ctx context.Context) error
	// Leader returns the address of the server that accepts writes, or "" if it is this one. It fails if there is no
	// leader. If nil, this server accepts writes.
	Leader func(ctx context.Context) (address string, err error)
	// Peers sends requests to other servers, at https://<address>, with this server's certificate. Required if Leader
	// is set.
	Peers http.RoundTripper
	// Ready returns an error while this server does not know the whole cluster yet, for example while it recovers.
	// Until it returns nil, no agent is told to stop anything. If nil, the server is always ready.
	Ready func() error
	// Plan returns what the manifests of a request would do. The result is sent as JSON. If nil, there are no plans.
	Plan func(ctx context.Context, req PlanRequest) (any, error)
	// DryRun returns what a commit would do to one object. If nil, dry runs are refused like writes.
	DryRun func(ctx context.Context, req DryRunRequest) (DryRunResult, error)
	// Agents sends requests to agents, at https://<node name>, for logs and sessions. If nil, there are none.
	Agents http.RoundTripper
	// Join admits a machine that has a join token. from is the address of its request. If nil, no machine can join.
	Join func(ctx context.Context, req link.JoinRequest, from netip.Addr) (link.Membership, error)
	// Renew issues a new certificate for a node, for the same machine. If nil, certificates are not renewed.
	Renew func(
		ctx context.Context, node, machine string, req link.RenewRequest, from netip.Addr,
	) (link.Membership, error)
	// Servers handles the requests of other servers, below ServerPrefix. If nil, they are refused.
	Servers http.Handler
	// Members lists the servers without asking for a quorum. The result is sent as JSON. If nil, the list is refused.
	Members func(ctx context.Context) (any, error)
	// Seen is called each time a node shows that it is alive. It must not block.
	Seen func(node string)
	// Heard returns the last heartbeat of a node that this server received as the leader. If nil, readers see only the
	// heartbeats that are stored.
	Heard func(node string) (at time.Time, ok bool)
	// Usage receives the agents' usage reports while this server leads. If nil, metrics.k8s.io is not served.
	Usage *usage.Table
	// Authority returns the fingerprint of the cluster's CA for agents. If nil, agents get none.
	Authority func() string
	// Metrics registers the API's metrics. If nil, they are not exported.
	Metrics prometheus.Registerer
	// Version is the version of Mainstay, for `kubectl version`.
	Version string
}

// API is an http.Handler. Safe for concurrent use.
type API struct {
	Config
	life       context.Context // canceled when Run ends, which cancels every request
	end        context.CancelCauseFunc
	polls      polls
	network    network
	encodings  encodings
	reports    departures
	admissions chan admission // read by runAdmissions
	relay      relay
	beats      beats
	cpu        cpuCounters
	pages      pages
	limits     limits
	visitors   visitors
	sessions   sessions
	dryRuns    dryRunQueue
	policies   policyCache
	tickets    sync.Map // its keys are the *ticket of each open request that roles apply to
	shared     sharedEncodings
	caughtUp   atomic.Bool // the store has been up to date at least once
	metrics    *metrics
	documents  func() documents
}

// New returns an API that can answer at once. Nodes are told of changes only while Run is running.
func New(cfg Config) *API {
	life, end := context.WithCancelCause(context.Background())
	return &API{
		Config:     cfg,
		life:       life,
		end:        end,
		admissions: make(chan admission),
		dryRuns:    newDryRunQueue(),
		metrics:    newMetrics(cfg.Metrics),
		documents:  sync.OnceValue(func() documents { return describe(cfg.Store) }),
	}
}

// Run wakes the long polls of nodes until ctx ends. Then it ends every watch, long poll and log stream, so that
// http.Server.Shutdown need not wait for them. It may be called only once.
func (a *API) Run(ctx context.Context) error {
	defer a.end(errEnding)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return follow(ctx, a, a.polls.begin, a.polls.podChanged) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, pullsChanged) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, volumeOrders) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, keepersOf) })
	g.Go(func() error {
		return follow(ctx, a, func(*state.Snapshot) {}, mounting[*corev1.ConfigMap](a, "ConfigMap"))
	})
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, mounting[*corev1.Secret](a, "Secret")) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, a.routersAfterSecret) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, a.routersAfterIngress) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, a.routersAfterGateway) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, a.routersAfterGrant) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, a.routersAfterSettings) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, a.routersAfterClass) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, a.routersAfterChoice) })
	g.Go(func() error { return follow(ctx, a, func(*state.Snapshot) {}, relabelled) })
	g.Go(func() error { return a.network.run(ctx, a.Store) })
	g.Go(func() error { return a.runAdmissions(ctx) })
	g.Go(func() error { return a.runUsage(ctx) })
	g.Go(func() error { return a.runBeats(ctx) })
	g.Go(func() error { return a.runTickets(ctx) })
	g.Go(func() error { return a.becomeCurrent(ctx) })
	return g.Wait()
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	defer context.AfterFunc(a.life, func() { cancel(errEnding) })()
	t := &ticket{api: a, cancel: cancel}
	defer t.close()
	r = r.WithContext(context.WithValue(ctx, ticketKey{}, t))
	out := &response{ResponseWriter: w, ticket: t}
	finish := a.metrics.start(r)
	err := a.route(out, r)
	if err != nil && t.check() == nil {
		a.auditError(r, err)
		a.refuse(out, r, err)
	}
	if reason := t.reason(); reason != nil {
		a.interrupt(out, r, reason)
	}
	finish(out.code)
}
