package join

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Gate admits hosts to the cluster. Create one with NewGate. It is safe for concurrent use.
type Gate struct {
	Config
	limiter *rateLimiter
}

// Config configures a Gate.
type Config struct {
	Store *state.Store
	CA    *pki.CA
	Clock func() time.Time
	Log   *slog.Logger
	// HasClusterKey checks the public keys of a server that joins. Only this field may be nil.
	HasClusterKey func(ctx context.Context, recipients []string) (bool, error)
}

// NewGate creates a Gate.
func NewGate(cfg Config) *Gate {
	return &Gate{Config: cfg, limiter: newRateLimiter()}
}

// errClusterUnknown rejects hosts while the server does not know its cluster.
var errClusterUnknown = apierrors.NewServiceUnavailable(
	"the cluster is not initialized yet, because the repository has not been read: see the server's log")

// errTokenContended means that concurrent joins with one token kept conflicting.
var errTokenContended = apierrors.NewServiceUnavailable("too many concurrent joins with this token: try again")

// Join admits a host as a node or a server if its token is valid. Each rejection is logged. Errors carry an HTTP
// status; their text is for the user who started the host.
func (g *Gate) Join(ctx context.Context, req nodeproto.JoinRequest, from netip.Addr) (nodeproto.Membership, error) {
	if !g.limiter.allow(from, g.Clock()) {
		const message = "too many join requests: try again in a second"
		return nodeproto.Membership{}, apierrors.NewTooManyRequests(message, 1)
	}
	membership, err := g.join(ctx, req, from)
	role, name := "node", req.Node
	if req.Server != nil {
		role, name = "server", req.Server.Name
	}
	log := g.Log.With(role, name, "from", from, "token", tokenID(req.Token))
	if err == nil {
		log.Info(role + " joined")
		return membership, nil
	}
	var status apierrors.APIStatus
	if errors.As(err, &status) && status.Status().Code < http.StatusInternalServerError {
		log.Warn(role+" join denied", "err", err)
	}
	return nodeproto.Membership{}, err
}

// tokenID returns the part of a token that may be logged.
func tokenID(text string) string {
	token, err := jointoken.Parse(text)
	if err != nil || !token.HasWellFormedID() {
		return ""
	}
	return token.ID
}

func (g *Gate) join(ctx context.Context, req nodeproto.JoinRequest, from netip.Addr) (nodeproto.Membership, error) {
	token, err := jointoken.Parse(req.Token)
	if err != nil {
		return nodeproto.Membership{}, withStatus(http.StatusUnauthorized, err)
	}
	if req.Server != nil {
		return g.joinServer(ctx, token, req.Server)
	}
	if problems := validation.IsDNS1123Subdomain(req.Node); len(problems) > 0 {
		err := fmt.Errorf("%q is not a valid node name: %s", req.Node, strings.Join(problems, "; "))
		return nodeproto.Membership{}, withStatus(http.StatusBadRequest, err)
	}
	cluster := tables.Cluster(g.Store.View())
	if cluster == nil {
		return nodeproto.Membership{}, errClusterUnknown
	}
	if req.Cluster != "" && !cluster.AcceptsID(req.Cluster) {
		return nodeproto.Membership{}, g.refuseOtherCluster(ctx, cluster, req)
	}
	machine := jointoken.MachineID(req.Node, req.Request)
	if _, err := g.checkNodeJoin(g.Store.View(), token, req.Node, machine); err != nil {
		return nodeproto.Membership{}, err // reject before signing a certificate
	}
	certificate, err := g.signNodeCertificate(ctx, pki.Identity{Name: req.Node, Machine: machine}, req.Request, from)
	if err != nil {
		return nodeproto.Membership{}, err
	}
	_, err = g.Store.Update(ctx, func(tx *state.Txn) error { return g.admitNode(tx, token, req.Node, machine) })
	if errors.Is(err, state.ErrConflict) {
		return nodeproto.Membership{}, errTokenContended
	}
	if err != nil {
		return nodeproto.Membership{}, err
	}
	if req.Cluster != "" {
		return g.membership(req.Cluster, certificate), nil
	}
	membership := g.membership(cluster.ID(), certificate)
	membership.AlternativeID = cluster.AlternativeID()
	return membership, nil
}

// refuseOtherCluster returns the error for a host with another cluster's id. If that may be this cluster's id from
// before it got its name, health reports the host: it may run this cluster's Pods.
func (g *Gate) refuseOtherCluster(ctx context.Context, cluster *object.Cluster, req nodeproto.JoinRequest) error {
	if object.IsDerivedClusterID(req.Cluster) {
		err := g.Store.Mutate(ctx, func(tx *state.Txn) {
			tables.RecordRefusedNode(tx, req.Node, req.Cluster, time.Now())
		})
		if err != nil {
			return err
		}
	}
	const remedy = "run `mainstay cleanup` on this host first, or omit --token"
	return withStatus(http.StatusMisdirectedRequest, fmt.Errorf(
		"this host is a node of cluster %s, but the token is for cluster %s: %s",
		req.Cluster, cluster.ID(), object.OtherClusterAdvice(req.Cluster, remedy)))
}

// admitNode records a use of the token. If two hosts use a one-time token concurrently, the second transaction
// conflicts, is retried, and is rejected. If another host had the node's name, the new host takes it over.
func (g *Gate) admitNode(tx *state.Txn, token jointoken.Token, node, machine string) error {
	stored, err := g.checkNodeJoin(tx, token, node, machine)
	if err != nil {
		return err
	}
	if !isRetry(stored, machine) {
		used := stored.DeepCopy()
		used.Spec.Uses++
		metav1.SetMetaDataAnnotation(&used.ObjectMeta, object.MachineAnnotation, machine)
		tx.Update(used)
	}
	state.Edit(tx, state.Key{Name: node}, func(existing *corev1.Node) {
		metav1.SetMetaDataAnnotation(&existing.ObjectMeta, object.MachineAnnotation, machine)
	})
	return nil
}

// checkNodeJoin checks whether a host may join with a token under a name, and returns the stored token.
func (g *Gate) checkNodeJoin(r state.Reader, token jointoken.Token, node, machine string) (*object.JoinToken, error) {
	stored, err := g.validToken(r, token, object.RoleAgent, machine)
	if err != nil {
		return nil, err
	}
	return stored, checkNodeName(r, stored, node, machine)
}

// validToken returns the stored token if it is valid for the role. A one-time token stays valid for the machine that
// has used it. machine is "" for a server.
func (g *Gate) validToken(r state.Reader, token jointoken.Token, role, machine string) (*object.JoinToken, error) {
	stored, _ := state.Get[*object.JoinToken](r, state.Key{Name: token.ID})
	err := checkToken(token, stored, role, g.Clock())
	switch {
	case err == nil, errors.Is(err, errUsedUp) && isRetry(stored, machine):
		return stored, nil
	case errors.Is(err, errUnknownToken):
		return nil, withStatus(http.StatusUnauthorized, err)
	}
	return nil, withStatus(http.StatusForbidden, err)
}

// Renew signs a new certificate for an existing node, or records which CA the node uses.
func (g *Gate) Renew(
	ctx context.Context, node, machine string, req nodeproto.RenewRequest, from netip.Addr,
) (nodeproto.Membership, error) {
	cluster := tables.Cluster(g.Store.View())
	if cluster == nil {
		return nodeproto.Membership{}, errClusterUnknown
	}
	if req.TrustedCA != "" {
		return nodeproto.Membership{}, g.confirmCA(ctx, node, req.TrustedCA)
	}
	certificate, err := g.signNodeCertificate(ctx, pki.Identity{Name: node, Machine: machine}, req.Request, from)
	if err != nil {
		return nodeproto.Membership{}, err
	}
	g.Log.Info("node certificate renewed", "node", node, "from", from)
	return g.membership(cluster.ID(), certificate), nil
}

func (g *Gate) membership(cluster string, certificate []byte) nodeproto.Membership {
	return nodeproto.Membership{
		Cluster:     cluster,
		Certificate: string(certificate),
		CA:          string(g.CA.TrustPEM()),
		Servers:     tables.ServerAddresses(g.Store.View()),
	}
}

// withStatus gives an error an HTTP status.
func withStatus(code int32, err error) error {
	reasons := map[int32]metav1.StatusReason{
		http.StatusUnauthorized: metav1.StatusReasonUnauthorized,
		http.StatusForbidden:    metav1.StatusReasonForbidden,
		http.StatusBadRequest:   metav1.StatusReasonBadRequest,
		http.StatusConflict:     metav1.StatusReasonConflict,
	}
	return respond.Error(code, reasons[code], err.Error())
}
