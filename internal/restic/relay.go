package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
)

var errRedirect = errors.New("the server redirects an upload, or to an internal address: " +
	"put the final address in spec.backups.repository")

// relay passes the requests of one run of restic to a REST server, and follows redirects in restic's place. It adds no
// credentials, so other local users gain nothing from it.
type relay struct {
	*restServer
	abort func(error) // interrupts restic

	mu      sync.Mutex
	failure error // that of the last request; guarded by mu
}

// runRelayed calls run with a location on loopback that leads to the REST server.
func (r *Repo) runRelayed(abort func(error), run func(location string) error) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen for restic: %w", err)
	}
	relay := &relay{restServer: r.rest, abort: func(err error) { abort(r.targetError(err)) }}
	defer relay.close()
	server := http.Server{Handler: &httputil.ReverseProxy{
		Rewrite:   relay.rewrite,
		Transport: relay,
		ErrorLog:  log.New(io.Discard, "", 0),
	}}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	defer serving.Wait()
	defer server.Close()

	local := url.URL{Scheme: "http", Host: listener.Addr().String(), User: r.rest.url.User}
	err = run("rest:" + local.String() + "/")
	failure := relay.lastFailure()
	if err != nil && failure != nil { // restic has seen only "502 Bad Gateway"
		return fmt.Errorf("%w (%w)", err, r.targetError(failure))
	}
	return err
}

func (r *relay) rewrite(request *httputil.ProxyRequest) {
	request.SetURL(&r.url)
	request.Out.RequestURI = "" // a Client refuses it
}

// RoundTrip implements http.RoundTripper. It never returns a redirect.
func (r *relay) RoundTrip(request *http.Request) (*http.Response, error) {
	following := *r.client
	following.CheckRedirect = nil
	response, err := following.Do(request)
	isRedirect := err == nil && response.StatusCode/100 == 3 // the Client cannot repeat a body
	if isRedirect {
		response.Body.Close()
	}
	if isRedirect || errors.Is(err, netguard.ErrNotAllowed) {
		r.abort(errRedirect)
		return nil, errRedirect
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !errors.Is(err, context.Canceled) {
		r.failure = err
	}
	return response, err
}

func (r *relay) lastFailure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure
}
