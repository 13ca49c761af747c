package join_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestP15HostWithFormerIDIsReported(t *testing.T) {
	for id, mayBeOurs := range map[string]bool{"repo-0123456789": true, "staging": false} {
		g := newGate(t)
		statetest.Update(t, g.Store, func(tx *state.Txn) {
			cluster := tables.Cluster(tx).DeepCopy()
			cluster.Status.Level = object.ClusterIDLevel
			tx.SetStatus(cluster)
		})
		token := g.token(t, join.TokenRequest{Role: object.RoleAgent})
		_, err := g.Join(t.Context(), nodeproto.JoinRequest{Token: token.String(), Node: "n1", Cluster: id}, from)
		if err == nil || strings.Contains(err.Error(), "spec.id: "+id) != mayBeOurs {
			t.Errorf("%s: error %v", id, err)
		}
		if refused := tables.Cluster(g.Store.View()).Status.RefusedNode; (refused != nil) != mayBeOurs {
			t.Errorf("%s: the refused node is %+v", id, refused)
		}
	}
}
