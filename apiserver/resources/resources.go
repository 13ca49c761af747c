// Package resources serves get, list and watch for every readable kind, as objects, Tables or metadata. Requests are
// already authorized when they get here, and every object passes through an auth.VisibilityFilter. Start at
// Handler.Serve.
package resources

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Handler serves reads of objects. Safe for concurrent use.
type Handler struct {
	Store      *state.Store
	Replica    *replica.Replica
	Heartbeats *Heartbeats
	Health     *health.Monitor
	// ChangesEncoded counts the changes that are encoded for watches.
	ChangesEncoded prometheus.Counter
	// SupportsDryRun makes `kubectl diff` get objects in the form that its dry runs return.
	SupportsDryRun bool

	snapshots  snapshotCache
	watchCache watchCache
}

// Serve serves a read of one of catalog.Readable.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, kind object.Kind, info request.Info) error {
	q := readRequest{key: info.Key, r: r}
	q.encoder = encoder{
		kind:    kind,
		format:  negotiate(r.Header.Get("Accept")),
		include: metav1.IncludeObjectPolicy(r.URL.Query().Get("includeObject")),
		tableOf: h.tableOf,
	}
	switch sub := info.Subresource; {
	case info.Key.Name == "":
		return h.listOrWatch(w, q)
	case sub == "" || sub == "status", catalog.IsPod(kind) && (sub == "resize" || sub == request.DebugSubresource):
		return h.get(w, q, writeObject)
	case sub == "scale" && catalog.HasScale(kind):
		return h.get(w, q, writeScale)
	}
	return respond.NotFound(r.URL.Path)
}
