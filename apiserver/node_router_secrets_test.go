package apiserver_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestRouterNodeGetsCertificateImmediately(t *testing.T) {
	meta := metav1.ObjectMeta{Namespace: "shop", Name: "site"}
	edge := map[string]string{"edge": "yes"}
	selects := func(labels map[string]string) func(*state.Txn) {
		return func(tx *state.Txn) {
			cluster := tables.Cluster(tx).DeepCopy()
			cluster.Spec.Router = &object.RouterSpec{NodeSelector: labels}
			tx.Update(cluster)
		}
	}
	hasClass := func(class string) func(*state.Txn) {
		return func(tx *state.Txn) {
			ing, _ := state.Get[*networkingv1.Ingress](tx, state.Key{Namespace: meta.Namespace, Name: meta.Name})
			ing = ing.DeepCopy()
			ing.Spec.IngressClassName = &class
			tx.Update(ing)
		}
	}
	for name, tc := range map[string]struct{ before, change func(*state.Txn) }{
		"another selector": {selects(edge), selects(nil)},
		"another class":    {hasClass("internal"), hasClass("mainstay")},
		"a new label": {selects(edge), func(tx *state.Txn) {
			node, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n1"})
			node = node.DeepCopy()
			node.Labels = edge
			tx.Update(node)
		}},
		"a new class": {hasClass("internal"), func(tx *state.Txn) {
			class := traffic.BuiltInIngressClass()
			class.Name = "internal"
			tx.Create(class)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := shopWithFiles(t)
			statetest.Update(t, s.store, func(tx *state.Txn) {
				cluster := tables.Cluster(tx).DeepCopy()
				cluster.Status.Level = object.Level
				tx.SetStatus(cluster)
			})
			statetest.Update(t, s.store, func(tx *state.Txn) {
				ing := &networkingv1.Ingress{ObjectMeta: meta}
				ing.Spec.TLS = []networkingv1.IngressTLS{{SecretName: meta.Name}}
				tx.Create(ing)
				tx.Create(&corev1.Secret{ObjectMeta: meta})
			})
			statetest.Update(t, s.store, tc.before)
			if got := s.filesAfter(t, tc.change); len(got.Secrets) != 1 {
				t.Errorf("the node got %+v", got)
			}
		})
	}
}

// filesAfter returns the response to a poll of node n1 during which something changes.
func (s *server) filesAfter(t *testing.T, change func(*state.Txn)) nodeproto.FilesResponse {
	t.Helper()
	poll := func(ask nodeproto.FilesRequest, wait time.Duration) nodeproto.FilesResponse {
		ask.Wait.Duration = wait
		answer, err := s.agent("n1").Files(t.Context(), ask)
		if err != nil {
			t.Error(err)
		}
		return answer
	}
	ask := nodeproto.FilesRequest{Node: "n1"}
	ask = nextFilesRequest(ask, poll(ask, 0))
	answers := make(chan nodeproto.FilesResponse, 1)
	go func() { answers <- poll(ask, time.Minute) }()
	poll(ask, 50*time.Millisecond) // gives the other poll a head start
	statetest.Update(t, s.store, change)
	return <-answers
}
