package nodeapi

import (
	"cmp"
	"net/http"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// checkFetched returns an error while a Secret waits for its ExternalSecret. The agent shows the message as a new
// container's reason for waiting. A container that has run before restarts with its previous environment. The status
// code is below 500, so that the agent does not try another server.
func checkFetched(view state.Reader, secret state.Key) error {
	why := tables.SecretPending(view, secret)
	if why == "" {
		return nil
	}
	return respond.Error(http.StatusFailedDependency, "", why)
}

// addPending says why a missing Secret does not exist yet, if an ExternalSecret will create it.
func (u *filesUpdate) addPending(view state.Reader, id string, secret state.Key) {
	if why := tables.SecretPending(view, secret); why != "" {
		u.head.Pending[id] = why
	}
}

// nodesAwaitingSecret returns the nodes whose Pods mount the missing Secret of a changed ExternalSecret.
func (h *Handler) nodesAwaitingSecret(c state.Change[*esapi.ExternalSecret]) (nodes []string) {
	for _, e := range versionsOf(c) {
		nodes = append(nodes, h.nodesAwaiting(state.Key{Namespace: e.Namespace, Name: e.TargetName()})...)
	}
	return nodes
}

// nodesAwaitingCertificate returns the nodes whose Pods mount the missing Secret of a changed Certificate.
func (h *Handler) nodesAwaitingCertificate(c state.Change[*certapi.ManagedCertificate]) []string {
	certificate := cmp.Or(c.New, c.Old)
	return h.nodesAwaiting(state.Key{Namespace: certificate.Namespace, Name: certificate.Spec.SecretName})
}

func (h *Handler) nodesAwaiting(secret state.Key) []string {
	if _, exists := state.Get[*corev1.Secret](h.Store.View(), secret); exists {
		return nil
	}
	return h.nodesMounting("Secret", secret)
}
