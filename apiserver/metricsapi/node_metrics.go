package metricsapi

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// NodeMetricsPath returns which of nodeproto.MetricsPaths a request for a node refers to. These paths are served below
// /api/v1/nodes/<name>/proxy, as in Kubernetes. They are also served without the /proxy segment. That form requires
// permission for nodes/metrics instead, like the kubelet's own port.
func NodeMetricsPath(info request.Info) (path string, ok bool) {
	path = "/" + strings.TrimPrefix(info.Subresource, "proxy/")
	isNode := info.Group == "" && info.Version == "v1" && info.Resource == "nodes" && !info.Namespaced
	return path, isNode && slices.Contains(nodeproto.MetricsPaths(), path)
}

// ServeNodeMetrics responds with one of a node's nodeproto.MetricsPaths. The metrics of its agent include those of its
// volumes.
func (h *Handler) ServeNodeMetrics(w http.ResponseWriter, r *http.Request, node, path string) error {
	if path != nodeproto.PathMetrics {
		return h.serveResourceMetrics(w, r, node, path)
	}
	view := h.Store.View()
	if _, err := replica.RegisteredNode(view, node); err != nil {
		return err
	}
	if _, err := agentproxy.AgentAddress(view, node); err != nil {
		return err
	}
	text, err := h.Agents.FetchMetrics(r.Context(), url.URL{Scheme: "https", Host: node, Path: nodeproto.PathMetrics})
	if err != nil {
		return apierrors.NewServiceUnavailable(fmt.Sprintf("get metrics from the agent of node %s: %v", node, err))
	}
	return writeMetrics(w, append(text, h.volumeMetrics(r, node)...))
}

// writeMetrics responds in Prometheus' text format.
func writeMetrics(w http.ResponseWriter, text []byte) error {
	w.Header().Set("Content-Type", nodeproto.MetricsContentType)
	w.Header().Set("X-Content-Type-Options", "nosniff") // the text comes from a node
	_, err := w.Write(text)
	return err
}
