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
	errLate = errors.New("the backend took too long")
	errSlow = errors.New("the client sent nothing for too long")
)

// receive wraps a request's body to enforce the limits on its size and on pauses.
func (x *exchange) receive(body io.ReadCloser) io.ReadCloser {
	if limit := x.route.Limits.Body; limit > 0 {
		body = http.MaxBytesReader(x.ResponseWriter, body, limit)
	}
	if x.in.ProtoMajor != 1 {
		return body // a gRPC stream may be idle for long; HTTP/2 pings detect dead clients
	}
	client := http.NewResponseController(x.ResponseWriter)
	return &clientBody{ReadCloser: body, client: client, limit: x.router.ports.pauseTime}
}

// clientBody is the body of an HTTP/1.1 request. Read fails if the client pauses for too long.
type clientBody struct {
	io.ReadCloser
	client *http.ResponseController
	limit  time.Duration
	whole  atomic.Bool // all of it was read

	mu   sync.Mutex // held while Read waits for the client
	slow bool       // the client sent nothing for too long; guarded by mu
	over bool       // the exchange has ended; guarded by mu
}

// Read implements io.Reader.
func (r *clientBody) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.whole.Load(): // the transport reads once more, when net/http may have closed the body
		return 0, io.EOF
	case r.over:
		return 0, http.ErrBodyReadAfterClose
	}
	_ = r.client.SetReadDeadline(time.Now().Add(r.limit)) // fails if the connection has ended, and so does Read
	n, err := r.ReadCloser.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		r.slow = true
		return n, errSlow
	}
	if err == io.EOF { // the connection may be idle for longer
		r.whole.Store(true)
		_ = r.client.SetReadDeadline(time.Time{})
	}
	return n, err
}

// keepReceiving keeps forwarding the request's body after the answer has begun. net/http would discard the rest of the
// body, unless this is the last request on its connection.
func (x *exchange) keepReceiving() {
	body, ok := x.in.Body.(*clientBody)
	if !ok || body.whole.Load() {
		return
	}
	x.Header().Set("Connection", "close")
	x.undo = append(x.undo, func() {
		body.mu.Lock() // if net/http had to interrupt a Read, it would wait for the rest without a deadline
		defer body.mu.Unlock()
		body.over = true
	})
}

// tooSlow reports whether the client sent nothing for too long. net/http then cancels the request's context, so the
// request's error may show only the cancellation.
func (x *exchange) tooSlow() bool {
	body, ok := x.in.Body.(*clientBody)
	if !ok || x.in.Context().Err() == nil {
		return false
	}
	body.mu.Lock() // waits for the Read that cancelled the context
	defer body.mu.Unlock()
	return body.slow
}

// pause is an idle timer that cancels an attempt at a backend. Without a limit it does nothing.
type pause struct {
	limit time.Duration
	timer *time.Timer
}

// newPause returns a stopped timer that calls late when it expires.
func (x *exchange) newPause(limit time.Duration, late func()) *pause {
	if limit <= 0 {
		return &pause{}
	}
	p := &pause{limit: limit, timer: time.AfterFunc(limit, late)}
	p.end()
	x.undo = append(x.undo, p.end)
	return p
}

func (p *pause) begin() {
	if p.timer != nil {
		p.timer.Reset(p.limit)
	}
}

func (p *pause) end() {
	if p.timer != nil {
		p.timer.Stop()
	}
}

// sendWithin is t.RoundTrip with the rule's limits for one attempt.
func (x *exchange) sendWithin(t http.RoundTripper, out *http.Request) (*http.Response, error) {
	limits := x.route.Timeouts
	if limits.Backend <= 0 && limits.Read <= 0 && limits.Send <= 0 {
		return t.RoundTrip(out)
	}
	ctx, cancel := context.WithCancelCause(out.Context())
	x.undo = append(x.undo, func() { cancel(nil) })
	late := func() { cancel(errLate) }
	x.newPause(limits.Backend, late).begin()
	read := x.newPause(limits.Read, late)
	out = out.WithContext(ctx)
	if out.Body == nil {
		read.begin()
	} else {
		out.Body = &upload{ReadCloser: out.Body, send: x.newPause(limits.Send, late), read: read}
	}
	answer, err := t.RoundTrip(out)
	read.end()
	if err != nil || limits.Read <= 0 {
		return answer, err
	}
	if both, ok := answer.Body.(io.ReadWriteCloser); ok {
		context.AfterFunc(ctx, func() { both.Close() }) // the transport no longer watches this connection
		read.begin()
		answer.Body = &duplex{ReadWriteCloser: both, idle: read}
	} else {
		answer.Body = &download{ReadCloser: answer.Body, read: read}
	}
	return answer, nil
}

// upload is the body of a request on its way to a backend.
type upload struct {
	io.ReadCloser
	send *pause // runs while the last chunk is sent to the backend
	read *pause // starts once the whole body is sent
}

func (u *upload) Read(p []byte) (int, error) {
	u.send.end()
	n, err := u.ReadCloser.Read(p)
	if err == nil {
		u.send.begin()
	} else {
		u.read.begin()
	}
	return n, err
}

// download is the body of an answer on its way from a backend.
type download struct {
	io.ReadCloser
	read *pause // runs while Read waits for the backend
}

func (d *download) Read(p []byte) (int, error) {
	d.read.begin()
	defer d.read.end()
	return d.ReadCloser.Read(p)
}

// duplex is a connection to a backend that has switched protocols. It is idle while nothing moves in either direction.
type duplex struct {
	io.ReadWriteCloser
	idle *pause
}

func (d *duplex) Read(p []byte) (int, error) {
	n, err := d.ReadWriteCloser.Read(p)
	d.idle.begin()
	return n, err
}

func (d *duplex) Write(p []byte) (int, error) {
	d.idle.begin()
	return d.ReadWriteCloser.Write(p)
}

// CloseWrite forwards the client's half-close to the backend.
func (d *duplex) CloseWrite() error {
	if half, ok := d.ReadWriteCloser.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
