package apiserver_test

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestFirstAdmittedNodeDecidesClusterID(t *testing.T) {
	const id = "repo-0123456789"
	rebuilt := cluster("home", "")
	rebuilt.Status = object.ClusterStatus{
		Level:      object.Level,
		DerivedID:  id,
		Conditions: []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}},
	}
	s := serve(t, apiserver.Config{}, rebuilt)
	register := func(node, id, podCIDR string) error {
		req := registration(node)
		req.Cluster, req.Node.Spec.PodCIDR = id, podCIDR
		_, err := s.agent(node).Register(t.Context(), req)
		return err
	}
	if err := register("n2", "home", ""); !apierrors.IsServiceUnavailable(err) {
		t.Fatalf("a new node: %v, want it to wait for the old ones", err)
	}
	if err := register("n1", id, "10.244.7.0/24"); err != nil {
		t.Fatalf("an old node: %v", err)
	}

	err := register("n2", "home", "")
	if !apierrors.IsConflict(err) || !strings.Contains(err.Error(), `this server to cluster "`+id) {
		t.Errorf("a node with the other id: %v", err)
	}
	if got := tables.Cluster(s.store.View()).Status.RefusedNode; got == nil || got.Name != "n2" {
		t.Errorf("P15: the refused node is %+v", got)
	}
	if err := register("n2", id, "10.244.8.0/24"); err != nil {
		t.Fatal(err)
	}
	if got := tables.Cluster(s.store.View()).Status.RefusedNode; got != nil {
		t.Errorf("an admitted node still counts as refused: %+v", got)
	}
}
