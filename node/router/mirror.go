package router

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

const (
	// maxCopies bounds the copies in flight. Further requests are not copied, so that mirrors cannot slow down real
	// traffic.
	maxCopies = 256
	// maxCopied is the size up to which a body is kept for copies. Requests with a larger one are not copied.
	maxCopied = 1 << 20
	// copyTime bounds how long a mirror may take.
	copyTime = 30 * time.Second
)

// mirrors sends copies of requests.
type mirrors struct {
	slots chan struct{}
	all   sync.WaitGroup
}

func newMirrors() *mirrors { return &mirrors{slots: make(chan struct{}, maxCopies)} }

// copyToMirrors arranges for copies of a request to be sent to its route's mirrors once the whole body has been read.
func (x *exchange) copyToMirrors(out *http.Request) {
	if len(x.route.mirrors) == 0 || out.Header.Get("Upgrade") != "" {
		return
	}
	var chosen []*backend
	for i := range x.route.mirrors {
		if m := &x.route.Filters.Mirrors[i]; m.Of <= 0 || rand.Int32N(m.Of) < m.Share {
			chosen = append(chosen, &x.route.mirrors[i])
		}
	}
	if len(chosen) == 0 {
		return
	}
	kept := out.Clone(context.Background()) // the client may leave before the copies are sent
	send := func(body []byte) {
		for _, to := range chosen {
			x.router.mirrors.send(to, kept, body)
		}
	}
	if out.Body == nil {
		send(nil)
		return
	}
	out.Body = &teeBody{ReadCloser: out.Body, whole: send}
}

// teeBody is a request body that keeps a copy of everything read from it.
type teeBody struct {
	io.ReadCloser
	read  []byte
	whole func([]byte) // called with the whole body at EOF; nil afterwards, or if the body is too large
}

func (w *teeBody) Read(p []byte) (int, error) {
	n, err := w.ReadCloser.Read(p)
	if w.whole == nil {
		return n, err
	}
	w.read = append(w.read, p[:n]...)
	switch {
	case err == io.EOF:
		w.whole(w.read)
		w.whole = nil
	case err != nil || len(w.read) > maxCopied:
		w.whole = nil
		w.read = nil
	}
	return n, err
}

// send sends a copy of a request in the background. The answer is discarded.
func (m *mirrors) send(to *backend, request *http.Request, body []byte) {
	select {
	case m.slots <- struct{}{}:
	default:
		return
	}
	m.all.Go(func() {
		defer func() { <-m.slots }()
		port := to.service.port(to.Port, to.PortName)
		if port == nil {
			return
		}
		e := pick(port.endpoints, nil)
		if e == nil || !e.take() {
			return
		}
		defer e.release()
		ctx, cancel := context.WithTimeout(context.Background(), copyTime)
		defer cancel()
		out := request.Clone(ctx)
		out.Body = nil
		if body != nil {
			out.Body = io.NopCloser(bytes.NewReader(body))
			out.ContentLength = int64(len(body))
		}
		w := wayFor(to.Protocol, port.Protocol, false)
		out.URL.Scheme = w.scheme()
		out.URL.Host = e.host
		if answer, err := e.via(w).RoundTrip(out); err == nil {
			_, _ = io.Copy(io.Discard, io.LimitReader(answer.Body, maxCopied)) // so that the connection is reused
			answer.Body.Close()
		}
	})
}
