//go:build integration

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// loadConnections is the number of concurrent clients. Half of them reuse their connections.
const loadConnections = 4

// loadClient is a client outside the cluster that continuously requests a host's front page.
type loadClient struct {
	method    string
	succeeded atomic.Int64
	stop      func() // waits for the last responses

	mu     sync.Mutex
	failed []string // guarded by mu
}

// startLoad waits until the cluster's node serves a host with TLS, and then sends requests until the test ends or stop
// is called. It uses POST, which neither Go's client nor a router retries.
func (c *cluster) startLoad(t testing.TB, host string) *loadClient {
	t.Helper()
	return c.startLoadWith(t, http.MethodPost, host)
}

// startLoadWith is like startLoad, but uses the given HTTP method.
func (c *cluster) startLoadWith(t testing.TB, method, host string) *loadClient {
	t.Helper()
	address := c.host.IP.String() + ":443"
	client := clientOf(address, false)
	eventually(t, host+" is served", func() error { return requestOnce(client, method, "https://"+host+"/") })
	a := &loadClient{method: method}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var all sync.WaitGroup
	for i := range loadConnections {
		all.Go(func() { a.run(ctx, clientOf(address, i%2 == 0), "https://"+host+"/") })
	}
	a.stop = func() { cancel(); all.Wait() }
	t.Cleanup(a.stop)
	return a
}

// clientOf returns a client that connects to one address, and accepts any certificate.
func clientOf(address string, keep bool) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	return &http.Client{Timeout: patience, Transport: &http.Transport{
		DialContext:       dial,
		DisableKeepAlives: !keep,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
	}}
}

func (a *loadClient) run(ctx context.Context, client *http.Client, url string) {
	defer client.CloseIdleConnections()
	for ctx.Err() == nil {
		if err := requestOnce(client, a.method, url); err != nil {
			a.mu.Lock()
			a.failed = append(a.failed, time.Now().Format(time.TimeOnly+".000 ")+err.Error())
			a.mu.Unlock()
			time.Sleep(50 * time.Millisecond) // so that an outage does not fill the log
			continue
		}
		a.succeeded.Add(1)
		time.Sleep(10 * time.Millisecond) // the cluster needs CPU time, too
	}
}

func requestOnce(client *http.Client, method, url string) error {
	var sent io.Reader
	if method == http.MethodPost {
		sent = strings.NewReader("x")
	}
	req, err := http.NewRequest(method, url, sent)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return err
}

// check stops the client and fails the test if a request failed.
func (a *loadClient) check(t testing.TB) {
	t.Helper()
	a.stop()
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.failed) > 0 || a.succeeded.Load() == 0 {
		t.Errorf("%d requests failed, %d succeeded:\n%s",
			len(a.failed), a.succeeded.Load(), strings.Join(a.failed[:min(len(a.failed), 20)], "\n"))
	}
}

// ingressFor returns a Service and an Ingress that route a host name to a Deployment.
func ingressFor(name, host string) string {
	return service(name, "ClusterIP", "", "") + fmt.Sprintf(`---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: %[1]s}
spec:
  tls: [{hosts: [%[2]s]}]
  rules:
  - host: %[2]s
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: %[1]s, port: {number: 80}}}}
`, name, host)
}

// gatewayFor returns a Gateway on port 8080 and an HTTPRoute that route a host name to a Service.
func gatewayFor(name, host string) string {
	return fmt.Sprintf(`apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: mainstay
  listeners: [{name: http, port: 8080, protocol: HTTP}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: %[1]s}
spec:
  parentRefs: [{name: edge}]
  hostnames: [%[2]s]
  rules: [{backendRefs: [{name: %[1]s, port: 80}]}]
`, name, host)
}
