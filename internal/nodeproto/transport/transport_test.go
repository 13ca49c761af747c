package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/test/testport"
)

// testPeer is a server and a client for it.
type testPeer struct {
	*http.Client
	url         string
	connections atomic.Int32 // connections accepted so far
	stop        func()       // ends the context of Serve
	close       func()       // closes everything
}

func newTestPeer(t *testing.T, handler http.HandlerFunc) *testPeer {
	t.Helper()
	serving, stop := context.WithCancel(context.Background())
	s := &testPeer{stop: stop}
	web := testport.NewUnstartedServer(t, handler)
	web.TLS = &tls.Config{NextProtos: []string{Protocol}}
	web.Config.ErrorLog = log.New(io.Discard, "", 0)
	web.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		Protocol: func(_ *http.Server, conn *tls.Conn, handler http.Handler) {
			s.connections.Add(1)
			Serve(serving, conn, handler, slog.New(slog.DiscardHandler))
		},
	}
	web.StartTLS()
	config := web.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	config.NextProtos = []string{Protocol}
	s.url = web.URL
	s.Client = &http.Client{Transport: &Transport{Dial: func(ctx context.Context, address string) (net.Conn, error) {
		return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	}}}
	s.close = sync.OnceFunc(func() {
		s.CloseIdleConnections()
		stop()
		web.Close()
	})
	t.Cleanup(s.close)
	return s
}

// post posts a body and returns the response's status and body.
func (s *testPeer) post(ctx context.Context, path, body string) (int, string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	response, err := s.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	payload, err := io.ReadAll(response.Body)
	return response.StatusCode, string(payload), err
}

func (s *testPeer) want(t *testing.T, path, body string, status int, response string) {
	t.Helper()
	got, payload, err := s.post(t.Context(), path, body)
	if err != nil || got != status || payload != response {
		t.Errorf("%s: %d %.100q (%v), want %d %.100q", path, got, payload, err, status, response)
	}
}

func TestRoundTripPreservesPayloads(t *testing.T) {
	long := strings.Repeat("0123456789", readChunkSize/5)
	s := newTestPeer(t, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || int64(len(body)) != r.ContentLength {
			t.Errorf("%s: %d of %d bytes, %v", r.URL, len(body), r.ContentLength, err)
		}
		if r.Method != http.MethodPost || r.RemoteAddr == "" || r.TLS.NegotiatedProtocol != Protocol {
			t.Errorf("%s %s from %q by %q", r.Method, r.URL, r.RemoteAddr, r.TLS.NegotiatedProtocol)
		}
		switch r.URL.Path {
		case "/nothing":
		case "/refused":
			http.Error(w, "no", http.StatusForbidden)
		case "/parts":
			part := []byte("part ")
			for range 3 {
				_, _ = w.Write(part)
				copy(part, "PART")
			}
		default:
			_, _ = w.Write(body)
		}
	})
	s.want(t, "/nothing", "", http.StatusOK, "")
	s.want(t, "/refused", "x", http.StatusForbidden, "no\n")
	s.want(t, "/parts", "", http.StatusOK, "part PART PART ")
	s.want(t, "/same", "a\nb\n", http.StatusOK, "a\nb\n")
	s.want(t, "/same", long, http.StatusOK, long)
	if n := s.connections.Load(); n != 1 {
		t.Errorf("%d connections, want one for all", n)
	}
}

func TestLongPollDoesNotBlockOtherRequests(t *testing.T) {
	release := make(chan struct{})
	s := newTestPeer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" {
			<-release
		}
		fmt.Fprint(w, r.URL.Path)
	})
	var waiting sync.WaitGroup
	for range 10 {
		waiting.Go(func() { s.want(t, "/wait", "", http.StatusOK, "/wait") })
	}
	for i := range 100 {
		path := fmt.Sprint("/", i)
		waiting.Go(func() { s.want(t, path, "", http.StatusOK, path) })
	}
	s.want(t, "/now", "", http.StatusOK, "/now")
	close(release)
	waiting.Wait()
	if n := s.connections.Load(); n != 1 {
		t.Errorf("%d connections, want one for all", n)
	}
}

func TestRequestIsCanceledWithConnection(t *testing.T) {
	ended := make(chan error, 1)
	started := make(chan struct{})
	s := newTestPeer(t, func(_ http.ResponseWriter, r *http.Request) {
		close(started)
		<-r.Context().Done()
		ended <- r.Context().Err()
	})
	ctx, giveUp := context.WithCancel(t.Context())
	go func() {
		<-started
		giveUp()
	}()
	if _, _, err := s.post(ctx, "/", ""); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled request returned %v", err)
	}
	s.CloseIdleConnections()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestServeDrainsOnShutdown(t *testing.T) {
	started := make(chan struct{})
	release := make(chan struct{})
	s := newTestPeer(t, func(w http.ResponseWriter, r *http.Request) {
		close(started)
		<-release
		if err := r.Context().Err(); err != nil {
			t.Errorf("the request's context ended before the response: %v", err)
		}
		fmt.Fprint(w, "late")
	})
	go func() {
		<-started
		s.stop()
		close(release)
	}()
	s.want(t, "/", "", http.StatusOK, "late")
	if _, _, err := s.post(t.Context(), "/", ""); err == nil {
		t.Error("a server that has stopped still responds")
	}
}

func TestConnectionCloseForcesNewConnection(t *testing.T) {
	release := make(chan struct{})
	s := newTestPeer(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/last":
			w.Header().Set("Connection", "close")
		case "/wait":
			<-release
		}
	})
	var waiting sync.WaitGroup
	s.want(t, "/", "", http.StatusOK, "")
	waiting.Go(func() { s.want(t, "/wait", "", http.StatusOK, "") })
	s.want(t, "/last", "", http.StatusOK, "")
	s.want(t, "/", "", http.StatusOK, "")
	if n := s.connections.Load(); n != 2 {
		t.Errorf("%d connections, want a second one after Connection: close", n)
	}
	close(release)
	waiting.Wait()
}

func TestHandlerPanicClosesOnlyItsConnection(t *testing.T) {
	s := newTestPeer(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/panic" {
			panic("no")
		}
	})
	if _, _, err := s.post(t.Context(), "/panic", ""); err == nil {
		t.Error("a request got a response although its handler panicked")
	}
	s.want(t, "/", "", http.StatusOK, "")
}

func TestTransportRequiresPOST(t *testing.T) {
	s := newTestPeer(t, func(http.ResponseWriter, *http.Request) { t.Error("the request was sent") })
	if response, err := s.Get(s.url); err == nil {
		response.Body.Close()
		t.Error("a GET got a response")
	}
}

// serveOnlyPings is a server that never responds to requests. If alive is true, it still responds to pings.
func serveOnlyPings(conn net.Conn, alive bool) {
	for {
		h, err := readFrameHeader(conn)
		if err != nil {
			return
		}
		payload, err := readPayload(conn, nil, int(h.size))
		if err != nil {
			return
		}
		pong := frameHeader{callID: h.callID, status: http.StatusNoContent}
		if len(payload) == 0 && alive && writeFrame(conn, pong, nil) != nil {
			return
		}
	}
}

func TestRequestFailsAfterPingTimeout(t *testing.T) {
	for name, alive := range map[string]bool{"gone": false, "slow": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				transport := &Transport{Dial: func(context.Context, string) (net.Conn, error) {
					near, far := net.Pipe()
					go serveOnlyPings(far, alive)
					return near, nil
				}}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://server:1/", bytes.NewReader(nil))
				if err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				_, err = transport.RoundTrip(r)
				took := time.Since(start)
				pingFailed := took == 2*pingTimeout && errors.Is(err, errPingTimeout)
				if alive && took != time.Minute || !alive && !pingFailed {
					t.Errorf("the request failed after %s: %v", took, err)
				}
				transport.CloseIdleConnections()
			})
		})
	}
}
