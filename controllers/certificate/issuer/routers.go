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
	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// routersTimeout is how long to delay validation for routers that do not respond to this server.
	routersTimeout     = 5 * time.Second
	routerPollInterval = 100 * time.Millisecond
	// routerStartTimeout is enough for a router on a very busy host, and leaves half of orderTimeout for the CA.
	routerStartTimeout = 5 * time.Minute
	// challengePath is where CAs fetch challenge responses (RFC 8555, 8.3).
	challengePath = "/.well-known/acme-challenge/"
)

var errNoRouter = &acme.Error{Message: "no router listens on port 80 yet, so the CA was not asked to validate"}

// awaitRouters waits until the CA can fetch the challenge responses. It fails if no router starts in time.
func awaitRouters(ctx context.Context, store *state.Store, responses map[string]string) error {
	pollRouters(ctx, store.View(), responses) // meanwhile, a node reports that it is starting its first router
	if !lacksRouter(store.View()) {
		return nil
	}
	hasRouter := func(r state.Reader) bool { return !lacksRouter(r) }
	if err := store.AwaitFor(ctx, routerStartTimeout, hasRouter); err != nil {
		return err
	}
	if lacksRouter(store.View()) {
		return errNoRouter
	}
	pollRouters(ctx, store.View(), responses)
	return nil
}

// lacksRouter reports whether every node that should have a router says that it does not listen on port 80. A program
// that has taken the port may be a proxy in front of the router, so that node is worth a try.
func lacksRouter(r state.Reader) (lacks bool) {
	port := hostport.TCP(rules.HTTPPort)
	for node := range hosts.Routers(r) {
		unserved := hostport.UnservedRecord.OrZero(object.NodeCondition(node, hostport.RouterUnavailable).Message)
		if unserved[port] == "" || traffic.IsPortConflict(traffic.UsedPorts(node)[port]) {
			return false
		}
		lacks = true
	}
	return lacks
}

// withPortConflict adds to a failed validation which program has taken a router's port 80, if any.
func withPortConflict(r state.Reader, failure string) string {
	for node := range hosts.Routers(r) {
		if program := traffic.UsedPorts(node)[hostport.TCP(rules.HTTPPort)]; traffic.IsPortConflict(program) {
			return "port 80 of node " + node.Name + " is used by " + program + ", and not by the router; " + failure
		}
	}
	return failure
}

// pollRouters waits until every node with a router serves the challenge responses, since the CA may ask any of them.
// It gives up after routersTimeout, because a firewall may admit the CA but block this server.
func pollRouters(ctx context.Context, r state.Reader, responses map[string]string) {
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
