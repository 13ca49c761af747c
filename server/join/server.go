package join

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// joinServer admits a host as a server. The host gets the CA's key, so the whole cluster trusts it. It is not a Raft
// member yet, but may now ask to become one.
func (g *Gate) joinServer(
	ctx context.Context, token jointoken.Token, joining *nodeproto.JoiningServer,
) (nodeproto.Membership, error) {
	if err := checkServer(joining); err != nil {
		return nodeproto.Membership{}, withStatus(http.StatusBadRequest, err)
	}
	cluster := tables.Cluster(g.Store.View())
	if cluster == nil {
		return nodeproto.Membership{}, errClusterUnknown
	}
	if err := g.checkKey(ctx, token, joining); err != nil {
		return nodeproto.Membership{}, err
	}
	certificates, key, err := g.CA.Export()
	if err != nil {
		return nodeproto.Membership{}, err
	}
	_, err = g.Store.Update(ctx, func(tx *state.Txn) error { return g.admitServer(tx, token, joining) })
	if errors.Is(err, state.ErrConflict) {
		return nodeproto.Membership{}, errTokenContended
	}
	if err != nil {
		return nodeproto.Membership{}, err
	}
	m := g.membership(cluster.ID(), nil)
	m.CA = string(certificates)
	m.CAKey = string(key)
	return m, nil
}

func checkServer(s *nodeproto.JoiningServer) error {
	if problems := validation.IsDNS1123Subdomain(s.Name); len(problems) > 0 {
		return fmt.Errorf("%q is not a valid server name: %s", s.Name, strings.Join(problems, "; "))
	}
	if host, port, err := net.SplitHostPort(s.Address); err != nil || host == "" || port == "" {
		return fmt.Errorf("%q is not a valid server address: pass --advertise HOST:PORT", s.Address)
	}
	return nil
}

// checkKey refuses a server that would store Secrets in plain text, and could not lead. That does not use up its token.
func (g *Gate) checkKey(ctx context.Context, token jointoken.Token, joining *nodeproto.JoiningServer) error {
	if g.HasClusterKey == nil || joining.Level < object.SafeguardsLevel { // an older server does not name its keys
		return nil
	}
	if _, err := g.validToken(g.Store.View(), token, object.RoleServer, ""); err != nil {
		return err
	}
	hasKey, err := g.HasClusterKey(ctx, joining.Recipients)
	if err != nil || hasKey {
		return err
	}
	return withStatus(http.StatusConflict, fmt.Errorf("the cluster is encrypted, and server %s does not have its key: "+
		"copy the key file from another server, and pass it with --key-file", joining.Name))
}

// admitServer counts a use of the token and records the new server as Pending. A server that never became a member may
// be admitted again.
func (g *Gate) admitServer(tx *state.Txn, token jointoken.Token, joining *nodeproto.JoiningServer) error {
	stored, err := g.validToken(tx, token, object.RoleServer, "")
	if err != nil {
		return err
	}
	if clusterLevel := tables.Level(tx); joining.Level < clusterLevel {
		return withStatus(http.StatusUpgradeRequired, fmt.Errorf(
			"server %s runs version %s, which supports storage format levels up to %d, "+
				"but the cluster is at level %d: upgrade it to the other servers' version",
			joining.Name, joining.Version, joining.Level, clusterLevel))
	}
	for s := range state.List[*object.Server](tx, "") {
		if s.Name != joining.Name && s.Spec.Address == joining.Address && !s.Spec.Pending {
			return withStatus(http.StatusConflict, fmt.Errorf(
				"server %s already uses the address %s: choose another --advertise; to replace that server, "+
					"remove it first: mainstay server remove %s", s.Name, s.Spec.Address, s.Name))
		}
	}
	used := stored.DeepCopy()
	used.Spec.Uses++
	tx.Update(used)
	unrevoke(tx, joining.Name)
	key := state.Key{Name: joining.Name}
	if existing, ok := state.Get[*object.Server](tx, key); ok && !existing.Spec.Pending {
		return withStatus(http.StatusConflict, fmt.Errorf(
			"server %s already exists: choose another --name; to replace that server, remove it first: "+
				"mainstay server remove %s", joining.Name, joining.Name))
	}
	state.Put(tx, key, func(s *object.Server) {
		s.Spec = object.ServerSpec{
			Address: joining.Address,
			Version: joining.Version,
			Level:   joining.Level,
			Pending: true,
		}
	})
	return nil
}

// unrevoke makes a removed server's name valid again, because its new owner has a valid token.
func unrevoke(tx *state.Txn, name string) {
	state.Edit(tx, state.Key{Name: object.AuthorityName}, func(ca *object.Authority) {
		ca.Spec.Revoked = slices.DeleteFunc(ca.Spec.Revoked, func(revoked string) bool { return revoked == name })
	})
}
