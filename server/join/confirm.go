package join

import (
	"context"
	"errors"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// confirmCA records that a node trusts the CA with this bundle hash, and has a certificate signed by that CA.
func (g *Gate) confirmCA(ctx context.Context, name, hash string) error {
	if hash != g.CA.BundleHash() {
		return withStatus(http.StatusConflict, errors.New(
			"the node's CA differs from the cluster's: renew the certificate"))
	}
	_, err := g.Store.Update(ctx, func(tx *state.Txn) error {
		confirm := func(node *corev1.Node) { metav1.SetMetaDataAnnotation(&node.ObjectMeta, object.CAAnnotation, hash) }
		if !state.Edit(tx, state.Key{Name: name}, confirm) {
			return apierrors.NewNotFound(nodeproto.NodesResource, name)
		}
		return nil
	})
	return err
}

// HasConfirmedCA reports whether the node has confirmed that it uses the CA with this bundle hash.
func HasConfirmedCA(node *corev1.Node, hash string) bool {
	return node.Annotations[object.CAAnnotation] == hash
}
