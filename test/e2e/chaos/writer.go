package chaos

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/mainstay-cluster/mainstay/test/e2e/chaos/history"
)

// writeRequests are requests that a writable API would execute.
var writeRequests = []struct{ method, path, body string }{
	{http.MethodPost, partsPath, `{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"intruder"}}`},
	{http.MethodPut, partsPath + "/part-0", `{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"part-0"}}`},
	{http.MethodPatch, partsPath + "/part-1", `{"data":null}`},
	{http.MethodDelete, partsPath + "/part-2", ""},
	{http.MethodDelete, partsPath, ""},
	{http.MethodPatch, "/apis/apps/v1/namespaces/default/deployments/web/scale", `{"spec":{"replicas":0}}`},
	{http.MethodDelete, "/apis/apps/v1/namespaces/default/deployments/web", ""},
	{http.MethodDelete, "/api/v1/nodes/node-1", ""},
}

// maxWriteGap is the longest pause between two attempts to write.
const maxWriteGap = 200 * time.Millisecond

// tryWrites keeps trying to change the cluster through the API of every server, bypassing Git, until ctx is done.
func (c *cluster) tryWrites(ctx context.Context, rng *rand.Rand) {
	w := c.newClient("writer")
	for sleep(ctx, randomDuration(rng, maxWriteGap)) {
		s := c.randomServer(rng)
		req := writeRequests[rng.IntN(len(writeRequests))]
		requestCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		resp, err := w.do(requestCtx, s, req.method, req.path, req.body)
		if err == nil { // otherwise a fault kept the server from responding
			_, _ = io.Copy(io.Discard, resp.Body) // lets the connection be reused
			resp.Body.Close()
			record(c, &c.history.Writes, history.Write{
				At:     c.now(),
				Server: s.name,
				Method: req.method,
				Path:   req.path,
				Code:   resp.StatusCode,
			})
		}
		cancel()
	}
}
