package router

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/mainstay-cluster/mainstay/ingress"
)

// maxAttempts is how many endpoints are tried for one request.
const maxAttempts = 3

var errNoEndpoint = errors.New("the Service has no endpoint")

// silent discards httputil's log. The access log has the errors, and clients that disconnect are routine.
var silent = log.New(io.Discard, "", 0)

// buffers holds buffers for bodies. Without it, each request would need a new one of 32 KiB.
var buffers = bufferPool{sync.Pool{New: func() any { return new([32 << 10]byte) }}}

type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte  { return b.pool.Get().(*[32 << 10]byte)[:] }
func (b *bufferPool) Put(p []byte) { b.pool.Put((*[32 << 10]byte)(p)) }

// forward passes the request on to the backend, and its answer to the client.
func (x *exchange) forward() {
	in := x.limitTime(x.in)
	proxy := httputil.ReverseProxy{
		Rewrite:        x.rewrite,
		Transport:      x,
		ModifyResponse: x.changeAnswer,
		ErrorHandler:   x.fail,
		ErrorLog:       silent,
		BufferPool:     &buffers,
	}
	proxy.ServeHTTP(x, in)
}

func (x *exchange) changeAnswer(answer *http.Response) error {
	x.keepReceiving()
	x.filterAnswer(answer.Header)
	changeHeaders(answer.Header, &x.backend.Filters.Response)
	if answer.Header["Content-Type"] == nil {
		x.Header()["Content-Type"] = nil // otherwise net/http guesses one
	}
	return nil
}

// rewrite makes the request that the backend gets.
func (x *exchange) rewrite(r *httputil.ProxyRequest) {
	out := r.Out
	out.Host = r.In.Host
	if len(x.route.query) == 0 {
		out.URL.RawQuery = r.In.URL.RawQuery // no rule depends on it, so only the backend must understand it
	}
	if strings.Contains(strings.ToLower(out.Header.Get("Upgrade")), "h2c") { // later requests would bypass all rules
		out.Header.Del("Upgrade")
		out.Header.Del("Connection")
	}
	x.setForwardedHeaders(out)
	for _, filters := range []*ingress.Filters{&x.route.Filters, &x.backend.Filters} {
		changeHeaders(out.Header, &filters.Request)
		if to := filters.Rewrite; to != nil {
			*out.URL = x.route.changePath(*out.URL, x.path, to.Path)
			if to.Host != "" {
				out.Host = to.Host
			}
		}
	}
	if host := out.Header.Get("Host"); host != "" { // net/http takes it from Request.Host
		out.Host = host
		out.Header.Del("Host")
	}
	x.copyToMirrors(out)
}

// setForwardedHeaders sets the headers that tell a backend about the client, and removes the client's own versions.
func (x *exchange) setForwardedHeaders(out *http.Request) {
	for name := range out.Header {
		if isForwarding(name) {
			delete(out.Header, name)
		}
	}
	values := [...]string{x.client.String(), x.in.Host, x.scheme(), strconv.Itoa(int(x.port)), x.client.String()}
	if x.proxy {
		passed := slices.Concat(x.in.Header["X-Forwarded-For"], []string{hostname(x.in.RemoteAddr)})
		values[0] = strings.Join(passed, ", ")
		for i, name := range []string{"X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port"} {
			if forwarded := x.in.Header.Get(name); forwarded != "" {
				values[i+1] = forwarded
			}
		}
	}
	out.Header["X-Forwarded-For"] = values[0:1:1]
	out.Header["X-Forwarded-Host"] = values[1:2:2]
	out.Header["X-Forwarded-Proto"] = values[2:3:3]
	out.Header["X-Forwarded-Port"] = values[3:4:4]
	out.Header["X-Real-Ip"] = values[4:5:5]
}

// isForwarding reports whether a backend might trust a header as coming from a proxy. Many backends treat an underscore
// as a hyphen.
func isForwarding(name string) bool {
	if name == "" || name[0] != 'X' && name[0] != 'F' {
		return false // names are in canonical form
	}
	name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	return strings.HasPrefix(name, "x-forwarded-") || name == "x-real-ip" || name == "forwarded"
}

// RoundTrip sends the request to an endpoint of the backend. It tries others as long as that is safe.
func (x *exchange) RoundTrip(out *http.Request) (answer *http.Response, err error) {
	body := out.Body
	var tried []*endpoint
	for err == nil || x.mayRetry(out, err) && len(tried) < maxAttempts {
		port := x.backend.service.port(x.backend.Port, x.backend.PortName)
		if port == nil {
			return nil, errNoEndpoint
		}
		e := pick(port.endpoints, tried)
		if e == nil {
			break
		}
		if !e.take() {
			continue // it was removed after port was read
		}
		if x.endpoint != nil {
			x.endpoint.release()
		}
		x.endpoint = e
		if len(tried) > 0 {
			out = copyForRetry(out)
		}
		if body != nil {
			out.Body = io.NopCloser(body) // a failed attempt would close it
		}
		if answer, err = x.send(out, port.Protocol); err == nil {
			return answer, nil
		}
		tried = append(tried, e)
	}
	if err == nil {
		err = errNoEndpoint
	}
	return nil, err
}

// copyForRetry returns a copy of a request that was sent before, because the previous attempt may still read it.
func copyForRetry(out *http.Request) *http.Request {
	out = out.WithContext(out.Context())
	url := *out.URL
	out.URL = &url
	return out
}

// send sends the request to x.endpoint.
func (x *exchange) send(out *http.Request, appProtocol string) (*http.Response, error) {
	w := wayFor(x.backend.Protocol, appProtocol, out.Header.Get("Upgrade") != "")
	out.URL.Scheme = w.scheme()
	out.URL.Host = x.endpoint.host
	answer, err := x.sendWithin(x.endpoint.via(w), out)
	if isUnsent(err) {
		x.endpoint.shun()
	}
	return answer, err
}

// wayFor returns the protocol for a backend: its own setting if it has one, or else the appProtocol of the Service's
// port.
func wayFor(protocol, appProtocol string, upgrade bool) way {
	if protocol == "" {
		switch strings.ToLower(appProtocol) {
		case "kubernetes.io/h2c", "h2c", "grpc":
			protocol = ingress.H2C
		case "https", "kubernetes.io/wss", "wss":
			protocol = ingress.HTTPS
		}
	}
	switch {
	case protocol == ingress.HTTPS && upgrade:
		return strict
	case protocol == ingress.HTTPS:
		return secure
	case protocol == ingress.H2C && !upgrade:
		return h2c
	}
	return plain
}

// mayRetry reports whether a failed request may go to another endpoint: either it was never sent, or sending it twice
// is harmless.
func (x *exchange) mayRetry(out *http.Request, err error) bool {
	if x.in.Context().Err() != nil || out.Context().Err() != nil {
		return false
	}
	if isUnsent(err) {
		return true
	}
	switch out.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return out.Body == nil && isCut(err)
	}
	return false
}

// isUnsent reports whether connecting failed, so that the request was never sent.
func isUnsent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// isCut reports whether the connection ended before there was an answer.
func isCut(err error) bool {
	var fromKernel syscall.Errno // reset, timed out, unreachable and the like
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &fromKernel)
}

// limitTime applies the rule's timeouts.
func (x *exchange) limitTime(in *http.Request) *http.Request {
	limits := x.route.Timeouts
	ctx := in.Context()
	if limits.Connect > 0 {
		ctx = context.WithValue(ctx, connectKey{}, limits.Connect)
	}
	if limits.Request > 0 {
		limited, cancel := context.WithTimeoutCause(ctx, limits.Request, errLate)
		x.undo = append(x.undo, cancel)
		ctx = limited
	}
	if ctx == in.Context() {
		return in
	}
	return in.WithContext(ctx)
}
