package chaos

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/mainstay-cluster/mainstay/e2e/chaos/history"
)

// attempts are requests that a writable API would carry out.
var attempts = []struct{ method, path, body string }{
	{http.MethodPost, partsPath, `{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"intruder"}}`},
	{http.MethodPut, partsPath + "/part-0", `{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"part-0"}}`},
	{http.MethodPatch, partsPath + "/part-1", `{"data":null}`},
	{http.MethodDelete, partsPath + "/part-2", ""},
	{http.MethodDelete, partsPath, ""},
	{http.MethodPatch, "/apis/apps/v1/namespaces/default/deployments/web/scale", `{"spec":{"replicas":0}}`},
	{http.MethodDelete, "/apis/apps/v1/namespaces/default/deployments/web", ""},
	{http.MethodDelete, "/api/v1/nodes/node-1", ""},
}

// maxTryGap is the longest pause between two attempts to write.
const maxTryGap = 200 * time.Millisecond

// writer keeps trying to change the cluster through the API of every server, bypassing Git.
type writer struct {
	*client
	servers []*server
	rng     *rand.Rand
	now     func() time.Duration
	answers []history.Write
}

// run tries until ctx ends.
func (w *writer) run(ctx context.Context) {
	for sleep(ctx, upTo(w.rng, maxTryGap)) {
		s := w.servers[w.rng.IntN(len(w.servers))]
		try := attempts[w.rng.IntN(len(attempts))]
		bounded, cancel := context.WithTimeout(ctx, probeTimeout)
		resp, err := w.ask(bounded, s, try.method, try.path, try.body)
		if err == nil { // otherwise a fault kept the server from answering
			_, _ = io.Copy(io.Discard, resp.Body) // lets the connection be reused
			resp.Body.Close()
			w.answers = append(w.answers, history.Write{
				At:     w.now(),
				Server: s.name,
				Method: try.method,
				Path:   try.path,
				Code:   resp.StatusCode,
			})
		}
		cancel()
	}
}
