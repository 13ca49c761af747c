package nodeapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// scrape handles a scrape that has reached an agent with a bearer token. The scrape is served as a separate API
// request, whose only credential is that token. The node therefore sees no more than the token's owner may.
func (h *Handler) scrape(r *http.Request, id auth.Identity, req nodeproto.ScrapeRequest) (any, error) {
	if !slices.Contains(nodeproto.MetricsPaths(), req.Path) {
		return nil, respond.NotFound(req.Path)
	}
	// The context is new, so that the scrape does not inherit the node's identity.
	ctx, cancel := context.WithTimeout(context.Background(), nodeproto.ScrapeTimeout)
	defer cancel()
	defer context.AfterFunc(r.Context(), cancel)()
	scrape, err := http.NewRequestWithContext(ctx, http.MethodGet, "/api/v1/nodes/"+id.Name+req.Path, http.NoBody)
	if err != nil {
		return nil, err
	}
	scrape.RemoteAddr = r.RemoteAddr
	scrape.Header.Set("Authorization", req.Authorization)
	out := respond.NewBuffer(http.Header{})
	h.API.ServeHTTP(out, scrape)
	return nodeproto.ScrapeResponse{Code: out.Code, Body: out.Body.String()}, nil
}
