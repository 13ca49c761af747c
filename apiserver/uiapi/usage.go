package uiapi

import (
	"net/http"
	"slices"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
)

// The endpoints in this file ask other servers. The page polls them slowly, and shows its views without them if they
// fail.

// accessToMetrics returns the access that `kubectl top` needs for the Pods of a namespace, or for nodes if namespace is
// "".
func accessToMetrics(namespace string) auth.Access {
	access := auth.Access{Verb: "list", Group: "metrics.k8s.io", Resource: "pods", Namespace: namespace}
	if namespace == "" {
		access.Resource = "nodes"
	}
	return access
}

// serveUsage sends the last hour of a workload, a node or a host.
func (h *Handler) serveUsage(w http.ResponseWriter, r *http.Request) error {
	ref := refOf(r.URL.Query())
	kind, ok := object.ByName(ref.Kind)
	if !ok || kind.Kind != ref.Kind || kind.Namespaced == (ref.Namespace == "") {
		return respond.NotFound(r.URL.Path)
	}
	if err := h.requireAccess(r, auth.AccessToList(kind, ref.Namespace), accessToMetrics(ref.Namespace)); err != nil {
		return err
	}
	result, err := h.Usage(r.Context(), usage.Query{Subjects: []usage.Subject{subjectOf(ref)}})
	if err != nil {
		return respond.Unavailable(err.Error())
	}
	respond.JSON(w, http.StatusOK, result.Series[0])
	return nil
}

// serveTraffic sends the last hour of all hosts together. It omits those whose numbers the caller may not read.
func (h *Handler) serveTraffic(w http.ResponseWriter, r *http.Request) error {
	staleSince, err := h.confirm(r.Context())
	if err != nil {
		return err
	}
	var query usage.Query
	for _, host := range h.viewerFor(r, staleSince).Hosts() {
		if auth.AuthzOf(r).Allows(accessToMetrics(host.Namespace)) {
			query.Subjects = append(query.Subjects, subjectOf(host.Ref))
		}
	}
	result, err := h.Usage(r.Context(), query)
	if err != nil {
		return respond.Unavailable(err.Error())
	}
	var total usage.Series
	for _, series := range result.Series {
		total.Requests = addPoints(total.Requests, series.Requests)
		total.Errors = addPoints(total.Errors, series.Errors)
	}
	respond.JSON(w, http.StatusOK, total)
	return nil
}

// addPoints returns the sum of two series that end at the same time. A point is unknown only if it is so in both.
func addPoints(a, b []float32) []float32 {
	if len(a) < len(b) {
		a, b = b, a
	}
	sum := slices.Clone(a)
	overlap := sum[len(a)-len(b):]
	for i, value := range b {
		if value != usage.Unknown {
			overlap[i] = max(overlap[i], 0) + value
		}
	}
	return sum
}

func subjectOf(ref health.Ref) usage.Subject {
	return usage.Subject{
		Kind:      ref.Kind,
		Namespace: ref.Namespace,
		Name:      ref.Name,
		Host:      ref.Host,
	}
}

// serveVolumeUsage sends the use of the claims that the view of volumes shows, by namespace/name. It omits those that
// are not measured, or whose numbers the caller may not read.
func (h *Handler) serveVolumeUsage(w http.ResponseWriter, r *http.Request) error {
	staleSince, err := h.confirm(r.Context())
	if err != nil {
		return err
	}
	authz := auth.AuthzOf(r)
	var query usage.Query
	for _, volume := range h.viewerFor(r, staleSince).Volumes(r.URL.Query().Get("app")).Volumes.Items {
		if authz.Allows(accessToMetrics(volume.Namespace)) {
			query.Claims = append(query.Claims, usage.Claim{Namespace: volume.Namespace, Name: volume.Name})
		}
	}
	result, err := h.Usage(r.Context(), query)
	if err != nil {
		return respond.Unavailable(err.Error())
	}
	measured := map[string]usage.Volume{}
	for i, volume := range result.Volumes {
		if volume != nil && (!volume.Shared || authz.Allows(accessToMetrics(""))) { // Shared describes the node's disk
			measured[state.Key(query.Claims[i]).String()] = usage.Volume{Bytes: volume.Bytes, Shared: volume.Shared}
		}
	}
	respond.JSON(w, http.StatusOK, measured)
	return nil
}

// serveServers sends the response of /mainstay/v1/servers, which needs no quorum.
func (h *Handler) serveServers(w http.ResponseWriter, r *http.Request) error {
	if err := h.requireAccess(r, accessToPath("servers")); err != nil {
		return err
	}
	return h.ServeMembers(w, r)
}

func accessToPath(endpoint string) auth.Access {
	return auth.Access{Verb: "get", Path: request.MainstayPrefix + endpoint}
}

// requireAccess is like Authorize, but a denial is not audited: the page asks without the user's doing.
func (h *Handler) requireAccess(r *http.Request, needed ...auth.Access) error {
	if !h.Replica.HasCaughtUp() {
		if _, err := h.Replica.Consistent(r.Context()); err != nil {
			return err
		}
	}
	for _, access := range needed {
		if !auth.AuthzOf(r).Allows(access) {
			return respond.Forbidden("you do not have permission to read this")
		}
	}
	return nil
}
