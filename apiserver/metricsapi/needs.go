package metricsapi

import (
	"net/http"

	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
)

// NeedsPath lists what the containers of each workload should request. The parameter namespace is optional.
const NeedsPath = request.MainstayPrefix + "recommendations"

// ServeNeeds authorizes and serves a request for NeedsPath. The response is derived from the usage of Pods, and from
// their owners and OOM kills, so the caller must be allowed to list both.
func (h *Handler) ServeNeeds(w http.ResponseWriter, r *http.Request) error {
	namespace := r.URL.Query().Get("namespace")
	for _, group := range []string{metricsv1beta1.GroupName, ""} {
		access := auth.Access{Verb: "list", Group: group, Resource: "pods", Namespace: namespace}
		if err := h.Authz.Authorize(r, access); err != nil {
			return err
		}
	}
	if r.Method != http.MethodGet {
		return respond.MethodNotAllowed("recommendations are listed with GET")
	}
	if done, err := h.forwardToLeader(w, r); done {
		return err
	}
	respond.JSON(w, http.StatusOK, h.Usage.Needs(namespace))
	return nil
}
