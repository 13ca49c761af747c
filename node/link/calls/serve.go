package calls

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"runtime/debug"
	"sync"
	"time"
)

const (
	// atOnce bounds how many requests of one connection are handled at the same time. The next one is read only after
	// one of them was answered.
	atOnce = 256
	// maxRequest bounds the size of a request.
	maxRequest = 64 << 20
)

// Serve answers the requests on conn with handler, each in its own goroutine and with a context that ends with the
// connection. It returns when the client has closed the connection, or when ctx has ended and all requests received by
// then are answered.
func Serve(ctx context.Context, conn *tls.Conn, handler http.Handler, log *slog.Logger) {
	s := &served{
		conn:    conn,
		state:   conn.ConnectionState(),
		from:    conn.RemoteAddr().String(),
		handler: handler,
		log:     log,
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	s.read(life)
	if ctx.Err() == nil {
		end() // the client is gone, so the handlers can stop
	}
	s.open.Wait()
}

// served is the server's side of a connection.
type served struct {
	conn    *tls.Conn
	state   tls.ConnectionState
	from    string // the client's address
	handler http.Handler
	log     *slog.Logger
	open    sync.WaitGroup // requests that are being handled

	writing sync.Mutex // held while a frame is written
}

// read receives requests until the connection ends.
func (s *served) read(ctx context.Context) {
	slots := make(chan struct{}, atOnce)
	for {
		h, err := readHead(s.conn)
		if err != nil || h.size > maxRequest {
			return
		}
		payload, err := read(s.conn, nil, int(h.size))
		if err != nil {
			return
		}
		if len(payload) == 0 { // the client asks for a sign of life
			_ = s.write(head{call: h.call, status: http.StatusNoContent}, nil) // an error ends the next read, too
			continue
		}
		slots <- struct{}{}
		s.open.Go(func() {
			s.answer(ctx, h.call, payload)
			<-slots
		})
	}
}

// answer handles one request.
func (s *served) answer(ctx context.Context, call uint32, payload []byte) {
	defer func() {
		if why := recover(); why != nil {
			s.log.Error("a request panicked; its connection is closed",
				"from", s.from, "panic", why, "stack", string(debug.Stack()))
			s.conn.Close()
		}
	}()
	path, body, _ := bytes.Cut(payload, []byte{'\n'})
	r := &http.Request{
		Method:        http.MethodPost,
		URL:           &url.URL{Path: string(path)},
		Header:        http.Header{},
		Body:          io.NopCloser(bytes.NewReader(body)),
		ContentLength: int64(len(body)),
		RemoteAddr:    s.from,
		TLS:           &s.state,
	}
	a := &answer{to: s, call: call, header: http.Header{}}
	s.handler.ServeHTTP(a, r.WithContext(ctx))
	a.end()
}

func (s *served) write(h head, part []byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return write(s.conn, h, part)
}

// answer implements http.ResponseWriter. Of the header, only Connection: close has an effect.
type answer struct {
	to     *served
	call   uint32
	header http.Header
	status int
	held   []byte // written but not sent yet, so that a small answer is a single frame
}

func (a *answer) Header() http.Header { return a.header }

func (a *answer) WriteHeader(status int) {
	if a.status == 0 {
		a.status = status
	}
}

func (a *answer) Write(part []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	if len(a.held) > 0 {
		if err := a.write(more, a.held); err != nil {
			return 0, err
		}
		a.held = nil
	}
	if len(part) > sendSize {
		return len(part), a.write(more, part)
	}
	a.held = bytes.Clone(part)
	return len(part), nil
}

func (a *answer) write(flags uint16, part []byte) error {
	return a.to.write(head{call: a.call, status: uint16(a.status), flags: flags}, part)
}

func (a *answer) end() {
	a.WriteHeader(http.StatusOK)
	var flags uint16
	if a.header.Get("Connection") == "close" {
		flags = closing
	}
	_ = a.write(flags, a.held) // an error means that the client is gone
}
