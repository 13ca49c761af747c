package router

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

var (
	errUpstreamTimeout   = errors.New("upstream timed out")
	errClientBodyTimeout = errors.New("timed out reading the request body")
)

// limitBody wraps a request's body to enforce the limits on its size and on pauses.
func (x *exchange) limitBody(body io.ReadCloser) io.ReadCloser {
	if limit := x.route.maxBody; limit > 0 {
		body = http.MaxBytesReader(x.ResponseWriter, body, limit)
	}
	if x.in.ProtoMajor != 1 {
		return body // a gRPC stream may be idle for a long time; HTTP/2 pings detect dead clients
	}
	client := http.NewResponseController(x.ResponseWriter)
	return &clientBody{ReadCloser: body, client: client, timeout: x.router.listeners.clientBodyTimeout}
}

// clientBody is the body of an HTTP/1.1 request. Read fails if the client pauses for too long.
type clientBody struct {
	io.ReadCloser
	client   *http.ResponseController
	timeout  time.Duration
	complete atomic.Bool // the whole body was read

	mu       sync.Mutex // held while Read waits for the client
	timedOut bool       // the client sent nothing for too long; guarded by mu
	finished bool       // the exchange is finished; guarded by mu
}

// Read implements io.Reader.
func (b *clientBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.complete.Load(): // the transport reads again after EOF, when net/http may have closed the body
		return 0, io.EOF
	case b.finished:
		return 0, http.ErrBodyReadAfterClose
	}
	_ = b.client.SetReadDeadline(time.Now().Add(b.timeout)) // fails if the connection is closed, and so does Read
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		b.timedOut = true
		return n, errClientBodyTimeout
	}
	if err == io.EOF { // the connection may be idle for longer
		b.complete.Store(true)
		_ = b.client.SetReadDeadline(time.Time{})
	}
	return n, err
}

// keepStreamingBody keeps forwarding the request's body after the response has started. net/http discards the rest of
// the body if the connection will be reused, so keepStreamingBody sets "Connection: close".
func (x *exchange) keepStreamingBody() {
	body, ok := x.in.Body.(*clientBody)
	if !ok || body.complete.Load() {
		return
	}
	x.Header().Set("Connection", "close")
	x.cleanups = append(x.cleanups, func() {
		body.mu.Lock() // if net/http had to interrupt a Read, it would wait for the rest without a deadline
		defer body.mu.Unlock()
		body.finished = true
	})
}

// clientTimedOut reports whether the client sent nothing for too long. net/http then cancels the request's context, so
// the request's error may show only the cancellation.
func (x *exchange) clientTimedOut() bool {
	body, ok := x.in.Body.(*clientBody)
	if !ok || x.in.Context().Err() == nil {
		return false
	}
	body.mu.Lock() // waits for the Read that cancelled the context
	defer body.mu.Unlock()
	return body.timedOut
}

// idleTimer cancels a request to a backend when it expires. The zero value does nothing.
type idleTimer struct {
	timeout time.Duration
	timer   *time.Timer
}

// newIdleTimer returns a stopped timer that calls onTimeout when it expires.
func (x *exchange) newIdleTimer(limit time.Duration, onTimeout func()) *idleTimer {
	if limit <= 0 {
		return &idleTimer{}
	}
	t := &idleTimer{timeout: limit, timer: time.AfterFunc(limit, onTimeout)}
	t.stop()
	x.cleanups = append(x.cleanups, t.stop)
	return t
}

func (t *idleTimer) start() {
	if t.timer != nil {
		t.timer.Reset(t.timeout)
	}
}

func (t *idleTimer) stop() {
	if t.timer != nil {
		t.timer.Stop()
	}
}

// roundTripWithTimeouts is t.RoundTrip with the rule's timeouts for one attempt.
func (x *exchange) roundTripWithTimeouts(t http.RoundTripper, out *http.Request) (*http.Response, error) {
	timeouts := x.route.Timeouts
	if timeouts.Backend <= 0 && timeouts.Read <= 0 && timeouts.Send <= 0 {
		return t.RoundTrip(out)
	}
	ctx, cancel := context.WithCancelCause(out.Context())
	x.cleanups = append(x.cleanups, func() { cancel(nil) })
	onTimeout := func() { cancel(errUpstreamTimeout) }
	x.newIdleTimer(timeouts.Backend, onTimeout).start()
	read := x.newIdleTimer(timeouts.Read, onTimeout)
	out = out.WithContext(ctx)
	if out.Body == nil {
		read.start()
	} else {
		out.Body = &uploadBody{ReadCloser: out.Body, send: x.newIdleTimer(timeouts.Send, onTimeout), read: read}
	}
	response, err := t.RoundTrip(out)
	read.stop()
	if err != nil || timeouts.Read <= 0 {
		return response, err
	}
	if upgraded, ok := response.Body.(io.ReadWriteCloser); ok {
		context.AfterFunc(ctx, func() { upgraded.Close() }) // the transport no longer watches this connection
		read.start()
		response.Body = &upgradedConn{ReadWriteCloser: upgraded, idle: read}
	} else {
		response.Body = &downloadBody{ReadCloser: response.Body, read: read}
	}
	return response, nil
}

// uploadBody is the body of a request on its way to a backend.
type uploadBody struct {
	io.ReadCloser
	send *idleTimer // runs while the last chunk is sent to the backend
	read *idleTimer // starts once the whole body is sent
}

func (u *uploadBody) Read(p []byte) (int, error) {
	u.send.stop()
	n, err := u.ReadCloser.Read(p)
	if err == nil {
		u.send.start()
	} else {
		u.read.start()
	}
	return n, err
}

// downloadBody is the body of a response on its way from a backend.
type downloadBody struct {
	io.ReadCloser
	read *idleTimer // runs while Read waits for the backend
}

func (d *downloadBody) Read(p []byte) (int, error) {
	d.read.start()
	defer d.read.stop()
	return d.ReadCloser.Read(p)
}

// upgradedConn is a connection to a backend that has switched protocols. It is idle while no data flows in either
// direction.
type upgradedConn struct {
	io.ReadWriteCloser
	idle *idleTimer
}

func (c *upgradedConn) Read(p []byte) (int, error) {
	n, err := c.ReadWriteCloser.Read(p)
	c.idle.start()
	return n, err
}

func (c *upgradedConn) Write(p []byte) (int, error) {
	c.idle.start()
	return c.ReadWriteCloser.Write(p)
}

// CloseWrite forwards the client's half-close to the backend.
func (c *upgradedConn) CloseWrite() error {
	if half, ok := c.ReadWriteCloser.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
