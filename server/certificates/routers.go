package certificates

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/state/hosts"
)

const (
	// routersTime is how long to delay validation for routers that do not answer this server.
	routersTime = 5 * time.Second
	askAgain    = 100 * time.Millisecond
	httpPort    = 80
	// challengePath is where authorities fetch challenge responses (RFC 8555, 8.3).
	challengePath = "/.well-known/acme-challenge/"
)

// awaitRouters waits until every node with a router serves the challenge responses, since the authority may ask any of
// them. It gives up after routersTime, because a firewall may admit the authority but block this server.
func (k *keeper) awaitRouters(ctx context.Context, answers map[string]string) {
	ctx, cancel := context.WithTimeout(ctx, routersTime)
	defer cancel()
	client := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	var all sync.WaitGroup
	for _, address := range hosts.Addresses(k.Store.View()) {
		url := "http://" + net.JoinHostPort(address, strconv.Itoa(cmp.Or(k.Port, httpPort))) + challengePath
		all.Go(func() {
			for token, answer := range answers { // responses are published together, so checking one is enough
				awaitAnswer(ctx, client, url+token, answer)
				return
			}
		})
	}
	all.Wait()
}

func awaitAnswer(ctx context.Context, client *http.Client, url, want string) {
	for get(ctx, client, url) != want {
		select {
		case <-time.After(askAgain):
		case <-ctx.Done():
			return
		}
	}
}

// get returns the start of the response body at url, or "" on error.
func get(ctx context.Context, client *http.Client, url string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return ""
	}
	answer, err := client.Do(request)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	const longest = 1 << 10
	body, err := io.ReadAll(io.LimitReader(answer.Body, longest))
	if err != nil {
		return ""
	}
	return string(body)
}
