package issuer

import (
	"context"
	"io"
	"net"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// routersTimeout is how long to delay validation for routers that do not respond to this server.
	routersTimeout     = 5 * time.Second
	routerPollInterval = 100 * time.Millisecond
	// challengePath is where CAs fetch challenge responses (RFC 8555, 8.3).
	challengePath = "/.well-known/acme-challenge/"
)

// awaitRouters waits until every node with a router serves the challenge responses, since the CA may ask any of them.
// It gives up after routersTimeout, because a firewall may admit the CA but block this server.
func awaitRouters(ctx context.Context, r state.Reader, responses map[string]string) {
	ctx, cancel := context.WithTimeout(ctx, routersTimeout)
	defer cancel()
	client := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	var wg sync.WaitGroup
	for _, address := range hosts.Addresses(r) {
		url := "http://" + net.JoinHostPort(address, "80") + challengePath
		wg.Go(func() {
			for token, response := range responses { // responses are published together, so checking one is enough
				host, token := path.Split(token)
				awaitResponse(ctx, client, strings.TrimSuffix(host, "/"), url+token, response)
				return
			}
		})
	}
	wg.Wait()
}

func awaitResponse(ctx context.Context, client *http.Client, host, url, want string) {
	for getBody(ctx, client, host, url) != want {
		if !backoff.Sleep(ctx, routerPollInterval) {
			return
		}
	}
}

// getBody returns the start of the response body at url, or "" on error.
func getBody(ctx context.Context, client *http.Client, host, url string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return ""
	}
	request.Host = host // "" keeps the address
	response, err := client.Do(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	const maxBody = 1 << 10
	body, err := io.ReadAll(io.LimitReader(response.Body, maxBody))
	if err != nil {
		return ""
	}
	return string(body)
}
