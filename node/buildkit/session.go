package buildkit

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
)

// The methods that BuildKit may call in a session.
const (
	methodHealth      = "/grpc.health.v1.Health/Check"
	methodCredentials = "/moby.filesync.v1.Auth/Credentials"
	methodSecret      = "/moby.buildkit.secrets.v1.Secrets/GetSecret"
	methodUpload      = "/moby.upload.v1.Upload/Pull"
)

// uploadChunkSize keeps the messages with the context well below the 4 MiB that BuildKit accepts.
const uploadChunkSize = 256 << 10

// session responds to BuildKit's calls during one build.
type session struct {
	id      string
	request *Request
	stop    func()
	calls   sync.RWMutex // each call holds it for reading, so that close can wait for all

	uploading  sync.Mutex
	contextErr error // guarded by uploading
}

// openSession connects to the engine, and serves its calls until close is called.
func (c *Client) openSession(ctx context.Context, r *Request) (*session, error) {
	s := &session{id: strings.ToLower(rand.Text()), request: r}
	conn, err := c.dialSession(ctx, http.Header{
		"X-Docker-Expose-Session-Uuid":        {s.id},
		"X-Docker-Expose-Session-Grpc-Method": {methodHealth, methodCredentials, methodSecret, methodUpload},
	})
	if err != nil {
		return nil, fmt.Errorf("open a session with BuildKit: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	server := &http.Server{
		Handler:     s,
		Protocols:   unencryptedHTTP2(),
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	_ = server.Serve(&oneConnection{conn: conn}) // it returns once the connection is being served
	s.stop = func() {
		cancel()
		conn.Close()
	}
	return s, nil
}

// oneConnection is a listener that ends after its first connection.
type oneConnection struct {
	conn     net.Conn
	accepted bool
}

func (l *oneConnection) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *oneConnection) Close() error   { return nil }
func (l *oneConnection) Addr() net.Addr { return l.conn.LocalAddr() }

// close ends the session, and returns the error with which the request's Context has failed, if it has.
func (s *session) close() error {
	s.stop()
	s.calls.Lock()
	defer s.calls.Unlock()
	return s.contextErr
}

func (s *session) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.calls.RLock()
	defer s.calls.RUnlock()
	if r.Context().Err() != nil {
		return
	}
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Trailer", "Grpc-Status")
	w.WriteHeader(http.StatusOK)
	_ = http.NewResponseController(w).Flush() // a response that ends at once would get a length, and no trailer
	if r.URL.Path == methodUpload {
		w.Header().Set("Grpc-Status", s.upload(w, r))
		return
	}
	response, code := s.respond(r)
	if code == codeOK {
		_, _ = w.Write(frame(response)) // it fails only if the engine has gone
	}
	w.Header().Set("Grpc-Status", code)
}

// respond returns the response to a call with one message each way, and its status.
func (s *session) respond(r *http.Request) (response message, code string) {
	request, err := readFrame(r.Body)
	switch {
	case err != nil:
		return nil, codeUnknown
	case r.URL.Path == methodHealth:
		return message{}.flag(1), codeOK
	case r.URL.Path == methodCredentials:
		user, secret := s.request.Login(r.Context(), request.text(1))
		return message{}.text(1, user).text(2, secret), codeOK
	case r.URL.Path != methodSecret:
		return nil, codeUnimplemented
	}
	value, ok := s.request.Secrets[request.text(1)]
	if !ok {
		return nil, codeNotFound
	}
	return message{}.bytes(1, value), codeOK
}

// upload sends the context, and returns the call's status. After an error, BuildKit discards what it has received.
func (s *session) upload(w http.ResponseWriter, r *http.Request) (code string) {
	if !strings.HasSuffix(path.Base(r.Header.Get("Urlpath")), s.id) {
		return codeNotFound
	}
	s.uploading.Lock()
	defer s.uploading.Unlock()
	out := &uploadWriter{to: w}
	err := s.request.Context(r.Context(), out)
	if err == nil {
		return codeOK
	}
	if !out.failed && r.Context().Err() == nil { // otherwise BuildKit has a reason of its own, such as a full disk
		s.contextErr = fmt.Errorf("read the build's context: %w", err)
	}
	return codeUnknown
}

// uploadWriter sends data as messages of the type BytesMessage.
type uploadWriter struct {
	to     io.Writer
	failed bool
}

func (u *uploadWriter) Write(data []byte) (int, error) {
	for chunk := range slices.Chunk(data, uploadChunkSize) {
		if _, err := u.to.Write(frame(message{}.bytes(1, chunk))); err != nil {
			u.failed = true
			return 0, err
		}
	}
	return len(data), nil
}
