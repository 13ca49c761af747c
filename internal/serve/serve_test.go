package serve

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// oneClient is a listener with a single client.
type oneClient struct {
	client chan net.Conn
	closed chan struct{}
	close  func()
}

func newOneClient(conn net.Conn) oneClient {
	l := oneClient{client: make(chan net.Conn, 1), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() { close(l.closed) })
	l.client <- conn
	return l
}

func (l oneClient) Accept() (net.Conn, error) {
	select {
	case conn := <-l.client:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l oneClient) Close() error {
	l.close()
	return nil
}

func (l oneClient) Addr() net.Addr { return &net.TCPAddr{} }

func TestShutdownDoesNotWaitForIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- HTTP(ctx, &http.Server{}, newOneClient(far), slog.New(slog.DiscardHandler)) }()
		synctest.Wait()
		begun := time.Now()
		stop()
		if err := <-ended; err != nil || time.Since(begun) > drainTimeout {
			t.Errorf("it ended after %s with %v, want at most %s", time.Since(begun), err, drainTimeout)
		}
	})
}

func TestPanicIsLoggedAsError(t *testing.T) {
	var logged strings.Builder
	broken := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a bug") })
	defer func() {
		if reason := recover(); reason != http.ErrAbortHandler || !strings.Contains(logged.String(), "level=ERROR") {
			t.Errorf("it ended with %v, and logged %q", reason, &logged)
		}
	}()
	logPanics(broken, slog.New(slog.NewTextHandler(&logged, nil))).ServeHTTP(nil, httptest.NewRequest("GET", "/", nil))
}
