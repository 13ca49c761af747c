package router

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/ingress"
)

const (
	// clientGone is what the log and the metrics show if the client left before there was an answer, as in nginx.
	clientGone = 499
	// challengePath is where certificate authorities look for the answer to an HTTP-01 challenge (RFC 8555, 8.3).
	challengePath = "/.well-known/acme-challenge/"
)

// exchange is one request from its arrival to the end of its answer. It is also the http.ResponseWriter of the answer,
// and records the status and size.
type exchange struct {
	http.ResponseWriter
	router *Router
	port   int32 // where the request arrived
	in     *http.Request
	begun  time.Time
	name   string     // the host that the client asks for, in lower case and without a port
	path   string     // cleaned
	client netip.Addr // the original client, looking past trusted proxies
	proxy  bool       // a trusted proxy sent the request

	site     *site     // nil: no Host has this name
	route    *route    // nil: no rule matches
	backend  *backend  // nil before one is chosen
	endpoint *endpoint // the last one that was tried

	code int   // status of the answer
	sent int64 // bytes of its body
	err  error // why there is no answer from an endpoint
	// undo holds cleanup functions, which end calls in reverse order.
	undo []func()
}

// handle serves a request that arrived at a port. It does not recover from panics, because http.ErrAbortHandler must
// end the connection.
func (r *Router) handle(port int32, w http.ResponseWriter, in *http.Request) {
	if r.leaving.Load() {
		w.Header().Set("Connection", "close") // the client's next request goes to the router that has taken over
	}
	if in.ProtoMajor == 1 && in.ContentLength != 0 {
		// net/http reads the body of a refused request, too. An error means that the connection has ended.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(r.ports.pauseTime))
	}
	t := r.table.Load()
	x := &exchange{
		ResponseWriter: w,
		router:         r,
		port:           port,
		in:             in,
		begun:          time.Now(),
		name:           hostname(in.Host),
		path:           cleaned(in.URL.Path),
	}
	x.client, x.proxy = t.clientOf(in)
	defer x.end(t)
	x.serve(t)
}

func (x *exchange) serve(t *table) {
	if token, is := strings.CutPrefix(x.in.URL.Path, challengePath); is && t.challenges[token] != "" {
		x.Header().Set("Content-Type", "text/plain")
		_, _ = io.WriteString(x, t.challenges[token]) // a CA that has disconnected will retry
		return
	}
	x.site, _ = ingress.Find(t.sites[x.port], x.name)
	x.route = x.search(t)
	if secure := x.securedByProxy(t); secure != nil {
		x.site = secure
		x.route = x.search(t)
	}
	if x.route == nil {
		x.answer(http.StatusNotFound)
		return
	}
	if cors := x.route.Filters.CORS; cors != nil && isPreflight(x.in) {
		x.preflight(cors)
		return
	}
	if !x.admit() {
		return
	}
	if to := x.route.Filters.Redirect; to != nil {
		x.redirect(to)
		return
	}
	if x.backend = x.route.choose(); x.backend == nil {
		x.answer(http.StatusServiceUnavailable)
		return
	}
	if x.backend.Service == "" {
		x.answer(http.StatusInternalServerError)
		return
	}
	x.forward()
}

// securedByProxy returns the site that the rule redirects to, if the redirect only switches to HTTPS and a trusted
// proxy reports that the client already uses HTTPS. Sending the redirect would cause a loop.
func (x *exchange) securedByProxy(t *table) *site {
	if !x.proxy || x.route == nil || x.in.TLS != nil || x.in.Header.Get("X-Forwarded-Proto") != "https" {
		return nil
	}
	to := x.route.Filters.Redirect
	if to == nil || to.Scheme != "https" || to.Host != "" || to.Path != nil {
		return nil
	}
	const httpsPort = 443
	secure, _ := ingress.Find(t.sites[cmp.Or(to.Port, httpsPort)], x.name)
	return secure
}

// search returns the first rule that matches the request. It tries the request's own Host, then ever wider wildcard
// Hosts up to Host.Within.
func (x *exchange) search(t *table) *route {
	if x.site == nil {
		return nil
	}
	found := x.site.find(x.in, x.path)
	if found != nil || x.site.Within == "" || x.site.Within == x.site.Name {
		return found
	}
	for name := range ingress.Wider(x.site.Name) {
		if wider := t.sites[x.site.Port][name]; wider != nil {
			found = wider.find(x.in, x.path)
		}
		if found != nil || name == x.site.Within {
			break
		}
	}
	return found
}

// answer responds with just a status and its standard text.
func (x *exchange) answer(code int) {
	h := x.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	x.WriteHeader(code)
	_, _ = io.WriteString(x, http.StatusText(code)+"\n") // a client that has left needs no answer
}

// fail answers a request that no endpoint has answered. It has the form of httputil.ReverseProxy's ErrorHandler.
func (x *exchange) fail(_ http.ResponseWriter, _ *http.Request, err error) {
	x.err = err
	var tooLarge *http.MaxBytesError
	var timeout net.Error
	switch {
	case errors.As(err, &tooLarge):
		x.answer(http.StatusRequestEntityTooLarge)
	case errors.Is(err, errSlow), x.tooSlow():
		x.answer(http.StatusRequestTimeout)
	case errors.Is(err, errNoEndpoint):
		x.answer(http.StatusServiceUnavailable)
	case x.in.Context().Err() != nil:
		x.code = clientGone
		panic(http.ErrAbortHandler) // otherwise a client that still reads would get an empty answer with status 200
	case errors.Is(err, errLate), errors.As(err, &timeout) && timeout.Timeout():
		x.answer(http.StatusGatewayTimeout)
	default:
		x.answer(http.StatusBadGateway)
	}
}

// end frees what the request used, and records it.
func (x *exchange) end(t *table) {
	for i := len(x.undo) - 1; i >= 0; i-- {
		x.undo[i]()
	}
	if x.endpoint != nil {
		x.endpoint.release()
	}
	host := ""
	if x.site != nil {
		host = x.site.Name
	}
	took := time.Since(x.begun)
	x.router.metrics.served(host, x.code, took)
	if t.settings.AccessLog {
		x.router.access.write(x, took, t.settings.LogQueries)
	}
}

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(code int) {
	if x.code == 0 && (code >= 200 || code == http.StatusSwitchingProtocols) {
		x.code = code
	}
	x.ResponseWriter.WriteHeader(code)
}

// Write implements http.ResponseWriter.
func (x *exchange) Write(p []byte) (int, error) {
	if x.code == 0 {
		x.code = http.StatusOK
	}
	if x.in.ProtoMajor == 2 && x.sent > 0 {
		defer x.expectReader()()
	}
	n, err := x.ResponseWriter.Write(p)
	x.sent += int64(n)
	return n, err
}

// expectReader sets a write deadline that applies until done is called. An HTTP/2 client can keep reading other streams
// of the connection and never this one, so the kernel's timeout is not enough.
func (x *exchange) expectReader() (done func()) {
	client := http.NewResponseController(x.ResponseWriter)
	_ = client.SetWriteDeadline(time.Now().Add(x.router.ports.unreadTime)) // fails if the answer has ended
	return func() { _ = client.SetWriteDeadline(time.Time{}) }
}

// Hijack implements http.Hijacker, for protocols such as WebSocket.
func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	x.code = http.StatusSwitchingProtocols
	x.router.ports.other.Add(1)
	x.undo = append(x.undo, func() { x.router.ports.other.Add(-1) })
	return http.NewResponseController(x.ResponseWriter).Hijack()
}

// Unwrap lets http.ResponseController flush the answer.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// hostname returns the name in a Host header in lower case, without a port or a trailing dot.
func hostname(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 && !strings.HasSuffix(host, "]") {
		host = host[:i]
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
