package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node/link"
)

// maxAgentMetrics limits an agent's metrics. Those of a router with thousands of hosts have a few megabytes.
const maxAgentMetrics = 32 << 20

// metricsPath returns which of link.MetricsPaths a request for a node means. They are served below
// /api/v1/nodes/<name>/proxy, as in Kubernetes. They are also served without /proxy, which needs the right to
// nodes/metrics instead, as a kubelet's own port does.
func metricsPath(at place) (path string, ok bool) {
	path = "/" + strings.TrimPrefix(at.sub, "proxy/")
	isNode := at.group == "" && at.version == "v1" && at.resource == "nodes" && !at.namespaced
	return path, isNode && slices.Contains(link.MetricsPaths(), path)
}

// nodeMetrics answers with one of a node's link.MetricsPaths.
func (a *API) nodeMetrics(w http.ResponseWriter, r *http.Request, node, path string) error {
	if path == link.PathMetrics {
		return a.agentMetrics(w, r, node)
	}
	return a.resourceMetrics(w, r, node, path)
}

// agentMetrics answers with the metrics of a node's agent.
func (a *API) agentMetrics(w http.ResponseWriter, r *http.Request, node string) error {
	view := a.Store.View()
	if _, err := knownNode(view, node); err != nil {
		return err
	}
	if _, err := AgentAddress(view, node); err != nil {
		return err
	}
	text, err := a.askAgent(r.Context(), url.URL{Scheme: "https", Host: node, Path: link.PathMetrics})
	if err != nil {
		return apierrors.NewServiceUnavailable(fmt.Sprintf("ask the agent of node %s for metrics: %v", node, err))
	}
	return writeMetrics(w, text)
}

func (a *API) askAgent(ctx context.Context, at url.URL) ([]byte, error) {
	if a.Agents == nil {
		return nil, errors.New("this server does not reach agents")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, agentAnswer, errAgentSilent)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := a.Agents.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, agentRefusal(resp)
	}
	return io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxAgentMetrics))
}

// writeMetrics answers in Prometheus' text format.
func writeMetrics(w http.ResponseWriter, text []byte) error {
	w.Header().Set("Content-Type", link.MetricsType)
	w.Header().Set("X-Content-Type-Options", "nosniff") // the text comes from a node
	_, err := w.Write(text)
	return err
}

// nodeScrape answers a scrape that has reached an agent with a bearer token. It serves the scrape as a request of its
// own, with nothing but that token. So the node gets no more than the token's owner would.
func (a *API) nodeScrape(r *http.Request, id Identity, req link.Scrape) (any, error) {
	if !slices.Contains(link.MetricsPaths(), req.Path) {
		return nil, notFound(req.Path)
	}
	// The context is new, so that the scrape does not inherit the node's identity.
	ctx, cancel := context.WithTimeout(context.Background(), link.ScrapeTimeout)
	defer cancel()
	defer context.AfterFunc(r.Context(), cancel)()
	scrape, err := http.NewRequestWithContext(ctx, http.MethodGet, "/api/v1/nodes/"+id.Name+req.Path, http.NoBody)
	if err != nil {
		return nil, err
	}
	scrape.RemoteAddr = r.RemoteAddr
	scrape.Header.Set("Authorization", req.Authorization)
	out := &recorder{header: http.Header{}, code: http.StatusOK}
	a.ServeHTTP(out, scrape)
	return link.Scraped{Code: out.code, Body: out.String()}, nil
}

// recorder is an http.ResponseWriter that keeps the answer in memory.
type recorder struct {
	bytes.Buffer
	header http.Header
	code   int
}

func (r *recorder) Header() http.Header { return r.header }

func (r *recorder) WriteHeader(code int) { r.code = code }
