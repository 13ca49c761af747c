package calls

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
)

// Transport sends requests to servers. All requests to one server share a connection, which is made for the first
// request and again after it has ended. Only POST requests are supported. Headers are not sent, neither with requests
// nor with answers. Transport implements http.RoundTripper and is safe for concurrent use.
type Transport struct {
	// Dial connects to a server, given as host:port, and agrees on Protocol with it.
	Dial func(ctx context.Context, address string) (net.Conn, error)

	mu    sync.Mutex
	lines map[string]*line // by address; guarded by mu
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost || r.Body == nil {
		return nil, fmt.Errorf("%s %s: only a POST with a body is carried", r.Method, r.URL)
	}
	defer r.Body.Close()
	payload := bytes.NewBufferString(r.URL.Path + "\n")
	if _, err := payload.ReadFrom(r.Body); err != nil {
		return nil, err
	}
	got, err := t.line(r.Context(), r.URL.Host).ask(r.Context(), payload.Bytes())
	if errors.Is(err, errNotAsked) { // the connection ended just before the request
		got, err = t.line(r.Context(), r.URL.Host).ask(r.Context(), payload.Bytes())
	}
	if err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode:    got.status,
		Status:        fmt.Sprint(got.status, " ", http.StatusText(got.status)),
		Header:        http.Header{},
		Body:          io.NopCloser(bytes.NewReader(got.body)),
		ContentLength: int64(len(got.body)),
		Request:       r,
	}, nil
}

// line returns the connection to a server, which may not be established yet.
func (t *Transport) line(ctx context.Context, address string) *line {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.lines[address]; l != nil && l.takesCalls() {
		return l
	}
	if t.lines == nil {
		t.lines = map[string]*line{}
	}
	l := newLine()
	t.lines[address] = l
	ctx = context.WithoutCancel(ctx) // other callers share the connection
	go l.run(func() (net.Conn, error) { return t.Dial(ctx, address) })
	return l
}

// CloseIdleConnections closes connections without waiting requests; see http.Client.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lines {
		l.endIfIdle()
	}
}
