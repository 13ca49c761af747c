// Package nodeapi serves the endpoints of internal/nodeproto to agents: joining and registering, the long polls for
// Pods, files and the network, and status reports. A node can read only what its own Pods need, and can update only
// itself and its own Pods and volumes. Start at Handler.Serve.
package nodeapi

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/forward"
	"github.com/mainstay-cluster/mainstay/apiserver/metricsapi"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// Config configures a Handler. AccountKeys and the fields after it are optional; see apiserver.Config.
type Config struct {
	Store     *state.Store
	Log       *slog.Logger
	Replica   *replica.Replica
	Forwarder *forward.Forwarder
	Metrics   *metricsapi.Handler // receives usage reports
	API       http.Handler        // serves the scrapes that agents forward

	AccountKeys     func() serviceaccount.Keys
	Join            JoinFunc
	Renew           RenewFunc
	RecordHeartbeat func(node string)
	LastHeartbeat   func(node string) (at time.Time, ok bool)
	CAFingerprint   func() string
	PublicHost      func(from netip.Addr) string
	BackupPassword  PasswordFunc
	BuildContext    BuildContextFunc
}

// JoinFunc admits a machine that has a join token. from is the address of its request.
type JoinFunc = func(ctx context.Context, req nodeproto.JoinRequest, from netip.Addr) (nodeproto.Membership, error)

// RenewFunc issues a new certificate for a node, for the same machine.
type RenewFunc = func(
	ctx context.Context, node, machine string, req nodeproto.RenewRequest, from netip.Addr,
) (nodeproto.Membership, error)

// Handler serves agents. Safe for concurrent use.
type Handler struct {
	Config

	polls         pollNotifier
	burst         *burstDetector
	network       networkPublisher
	filesCache    filesCache
	contexts      contextStreams
	reports       batcher
	admissions    chan pendingRegistration // read by runAdmissions
	eventLimiters sync.Map                 // a *rate.Limiter for each node
}

// New returns a Handler. New nodes are admitted, and long polls are woken, only while Run is running.
func New(cfg Config) *Handler {
	return &Handler{Config: cfg, burst: newBurstDetector(), admissions: make(chan pendingRegistration)}
}

// Run admits new nodes and wakes long polls until ctx is done.
func (h *Handler) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return notifyOnChanges(ctx, h, h.polls.reset, h.nodesOfChangedPod) })
	g.Go(notifier(ctx, h, nodeIfAffected))
	g.Go(notifier(ctx, h, nodesWithVolumeWork))
	g.Go(notifier(ctx, h, nodesOfTask))
	g.Go(notifier(ctx, h, h.nodesOfBuild))
	g.Go(notifier(ctx, h, nodesStoringResult))
	g.Go(notifier(ctx, h, h.wakeAllForPins))
	g.Go(notifier(ctx, h, h.nodesMountingConfigMap))
	g.Go(notifier(ctx, h, h.nodesMountingSecret))
	g.Go(notifier(ctx, h, h.nodesAwaitingSecret))
	g.Go(notifier(ctx, h, h.nodesAwaitingCertificate))
	g.Go(notifier(ctx, h, routersIf(h, h.isRouterSecret)))
	g.Go(notifier(ctx, h, routersIf(h, changesIngressSecrets)))
	g.Go(notifier(ctx, h, routersIf(h, changesGatewaySecrets)))
	g.Go(notifier(ctx, h, routersIf(h, changesSettings)))
	g.Go(notifier(ctx, h, routersIf(h, changesPublicURLs)))
	g.Go(notifier(ctx, h, routersIf(h, anyChange[*networkingv1.IngressClass])))
	g.Go(notifier(ctx, h, routersIf(h, anyChange[*gatewayv1.ReferenceGrant])))
	g.Go(notifier(ctx, h, routersIf(h, anyChange[*traefikapi.IngressRoute])))
	g.Go(notifier(ctx, h, routersIf(h, anyChange[*traefikapi.Middleware])))
	g.Go(notifier(ctx, h, routersIf(h, anyChange[*traefikapi.TLSStore])))
	g.Go(func() error { return h.network.run(ctx, h.Store) })
	g.Go(func() error { return h.contexts.run(ctx) })
	g.Go(func() error { return h.runAdmissions(ctx) })
	return g.Wait()
}

// notifier returns a function that runs notifyOnChanges with no state to reset.
func notifier[T object.Object](ctx context.Context, h *Handler, affected func(state.Change[T]) []string) func() error {
	return func() error { return notifyOnChanges(ctx, h, func(*state.Snapshot) {}, affected) }
}

// Serve serves the endpoints of internal/nodeproto to an agent.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, id auth.Identity, endpoint string) error {
	if done, err := h.intercept(w, r, id, endpoint); done {
		return err
	}
	switch endpoint { // the long polls skip dispatch to keep their stacks small; see waitForPods
	case "pods":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.PodsRequest) (any, error) {
			return h.waitForPods(ctx, id, &req)
		})
	case "network":
		return h.serveNetwork(w, r, id)
	}
	return h.dispatch(w, r, id, endpoint)
}

// intercept reports true if it has rejected a request, or forwarded it to the leader.
func (h *Handler) intercept(w http.ResponseWriter, r *http.Request, id auth.Identity, endpoint string) (bool, error) {
	if !id.InGroup(auth.GroupNodes) {
		return true, respond.Forbidden(id.Name + " is not a node: " +
			"the endpoints under /mainstay/v1/node/ are for agents")
	}
	sameMachine := func(view state.Reader) error { return checkMachine(view, id) }
	if err := h.Replica.CheckWithRefresh(r.Context(), sameMachine); err != nil {
		return true, err
	}
	if r.Method != http.MethodPost {
		return true, respond.MethodNotAllowed("node endpoints require POST")
	}
	r.Body = http.MaxBytesReader(w, r.Body, request.MaxNodeBodyBytes)
	if slices.Contains(writeEndpoints, endpoint) {
		return h.Forwarder.ForwardToLeader(w, r, id)
	}
	return false, nil
}

// dispatch serves a request from an authorized node.
func (h *Handler) dispatch(w http.ResponseWriter, r *http.Request, id auth.Identity, endpoint string) error {
	switch endpoint {
	case "register":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.Registration) (any, error) {
			if req.Node == nil {
				return nil, apierrors.NewBadRequest("the registration has no node")
			}
			return h.register(ctx, id, req)
		})
	case "report":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.Report) (any, error) {
			return nil, h.applyReport(ctx, id, req)
		})
	case "config":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.ConfigRequest) (any, error) {
			return h.podConfig(ctx, id, req)
		})
	case "files":
		return h.serveFiles(w, r, id)
	case "pull":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.PullRequest) (any, error) {
			return h.pullSecrets(ctx, id, req)
		})
	case "tokens":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.TokensRequest) (any, error) {
			return h.issuePodTokens(ctx, id, req)
		})
	case "address":
		return respond.HandleJSON(w, r, func(context.Context, struct{}) (any, error) { return h.addressOf(r) })
	case "events":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.Events) (any, error) {
			return nil, h.recordEvents(ctx, id, req)
		})
	case "usage":
		return h.serveUsage(w, r, id)
	case "scrape":
		return respond.HandleJSON(w, r, func(_ context.Context, req nodeproto.ScrapeRequest) (any, error) {
			return h.scrape(r, id, req)
		})
	case "volume-task":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.VolumeTaskRequest) (any, error) {
			return h.volumeTask(ctx, id, req)
		})
	case "volume-task-report":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.VolumeTaskReport) (any, error) {
			return nil, h.reportVolumeTask(ctx, id, req)
		})
	case "wal":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.WALRequest) (any, error) {
			return h.walSettings(ctx, id, req)
		})
	case "wal-report":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.WALReport) (any, error) {
			return nil, h.reportWAL(ctx, id, req)
		})
	case "renew":
		return h.serveRenew(w, r, id)
	}
	return h.dispatchBuilds(w, r, id, endpoint)
}

// dispatchBuilds is dispatch for the endpoints about builds and built images.
func (h *Handler) dispatchBuilds(w http.ResponseWriter, r *http.Request, id auth.Identity, endpoint string) error {
	switch endpoint {
	case "build":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.BuildRequest) (any, error) {
			return h.buildDetails(ctx, id, req)
		})
	case "build-context":
		return h.serveBuildContext(w, r, id)
	case "build-report":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.BuildReport) (any, error) {
			return nil, h.reportBuild(ctx, id, req)
		})
	case "image-sources":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.ImageRequest) (any, error) {
			return h.imageSources(ctx, id, req)
		})
	case "image-access":
		return respond.HandleJSON(w, r, func(ctx context.Context, req nodeproto.ImageRequest) (any, error) {
			return nil, h.checkImageAccess(ctx, id, req)
		})
	}
	return respond.NotFound(r.URL.Path)
}

// addressOf tells an agent by which address others see its host.
func (h *Handler) addressOf(r *http.Request) (nodeproto.AddressResponse, error) {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return nodeproto.AddressResponse{}, fmt.Errorf("read the request's source address: %w", err)
	}
	if h.PublicHost == nil {
		return nodeproto.AddressResponse{Host: from.Addr().String()}, nil
	}
	return nodeproto.AddressResponse{Host: h.PublicHost(from.Addr())}, nil
}

// checkMachine returns an error if another machine has replaced this one under the node's name.
func checkMachine(view state.Reader, id auth.Identity) error {
	node, ok := state.Get[*corev1.Node](view, state.Key{Name: id.Name})
	if !ok {
		return nil
	}
	machine := node.Annotations[object.MachineAnnotation]
	if machine != "" && machine != id.Machine {
		return respond.Forbidden("another machine has joined as node " + id.Name + " in place of this one: " +
			"run `mainstay cleanup` here")
	}
	return nil
}

// checkOwnNode returns an error unless the request is about the calling node.
func checkOwnNode(id auth.Identity, node string) error {
	if node != id.Name {
		return respond.Forbidden(fmt.Sprintf("node %s may not act on behalf of node %q", id.Name, node))
	}
	return nil
}

// reachableNode returns a registered node that has a Pod range and is not marked unreachable. Any other node gets the
// same response as an unknown one, so that it registers again and reports everything that it runs.
func reachableNode(view state.Reader, name string) (*corev1.Node, error) {
	node, err := replica.RegisteredNode(view, name)
	if err == nil && (object.NodeUnreachable(node) || !object.NodeJoined(node) || node.Spec.PodCIDR == "") {
		return nil, apierrors.NewNotFound(nodeproto.NodesResource, name)
	}
	return node, err
}

// boundPod returns the Pod that ref names, if it is bound to the node.
func boundPod(view state.Reader, node string, ref nodeproto.PodRef) (*corev1.Pod, bool) {
	pod, ok := state.Get[*corev1.Pod](view, state.Key{Namespace: ref.Namespace, Name: ref.Name})
	if !ok || pod.UID != ref.UID || pod.Spec.NodeName != node {
		return nil, false
	}
	return pod, true
}

// renewHeartbeat is like recordHeartbeat, but never records a node's first one. That tells health that the statuses of
// the node's Pods are current, and an agent may send reports before it has registered.
func (h *Handler) renewHeartbeat(node string) {
	if h.LastHeartbeat != nil {
		if _, ok := h.LastHeartbeat(node); !ok {
			return
		}
	}
	h.recordHeartbeat(node)
}

// recordHeartbeat reports that a node is alive.
func (h *Handler) recordHeartbeat(node string) {
	if h.RecordHeartbeat != nil {
		h.RecordHeartbeat(node)
	}
}

// writeEndpoints are the endpoints below node/ that write, or need the cluster key or the repository. Only the leader
// can serve them.
var writeEndpoints = []string{
	"register", "report", "events", "renew", "volume-task", "volume-task-report", "build-context", "build-report",
	"wal", "wal-report",
}
