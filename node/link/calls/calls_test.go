package calls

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
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// side is a server and a client for it.
type side struct {
	*http.Client
	url         string
	connections atomic.Int32 // so far
	stop        func()       // ends the context of Serve
	end         func()       // closes everything
}

func newSide(t *testing.T, handler http.HandlerFunc) *side {
	t.Helper()
	serving, stop := context.WithCancel(context.Background())
	s := &side{stop: stop}
	web := httptest.NewUnstartedServer(handler)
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
	s.end = sync.OnceFunc(func() {
		s.CloseIdleConnections()
		stop()
		web.Close()
	})
	t.Cleanup(s.end)
	return s
}

// ask posts a body and returns the answer's status and body.
func (s *side) ask(ctx context.Context, path, body string) (int, string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	answer, err := s.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	payload, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(payload), err
}

func (s *side) want(t *testing.T, path, body string, status int, answer string) {
	t.Helper()
	got, payload, err := s.ask(t.Context(), path, body)
	if err != nil || got != status || payload != answer {
		t.Errorf("%s: %d %.100q (%v), want %d %.100q", path, got, payload, err, status, answer)
	}
}

func TestRequestsAndAnswersArriveAsTheyWereSent(t *testing.T) {
	long := strings.Repeat("0123456789", readStep/5)
	s := newSide(t, func(w http.ResponseWriter, r *http.Request) {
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

func TestALongPollDelaysNoOtherRequest(t *testing.T) {
	release := make(chan struct{})
	s := newSide(t, func(w http.ResponseWriter, r *http.Request) {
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

func TestARequestEndsWithItsConnection(t *testing.T) {
	ended := make(chan error, 1)
	begun := make(chan struct{})
	s := newSide(t, func(_ http.ResponseWriter, r *http.Request) {
		close(begun)
		<-r.Context().Done()
		ended <- r.Context().Err()
	})
	ctx, giveUp := context.WithCancel(t.Context())
	go func() {
		<-begun
		giveUp()
	}()
	if _, _, err := s.ask(ctx, "/", ""); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled request returned %v", err)
	}
	s.CloseIdleConnections()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestAServerThatStopsAnswersTheRequestsItHas(t *testing.T) {
	begun := make(chan struct{})
	release := make(chan struct{})
	s := newSide(t, func(w http.ResponseWriter, r *http.Request) {
		close(begun)
		<-release
		if err := r.Context().Err(); err != nil {
			t.Errorf("the request's context ended before the answer: %v", err)
		}
		fmt.Fprint(w, "late")
	})
	go func() {
		<-begun
		s.stop()
		close(release)
	}()
	s.want(t, "/", "", http.StatusOK, "late")
	if _, _, err := s.ask(t.Context(), "/", ""); err == nil {
		t.Error("a server that has stopped still answers")
	}
}

func TestConnectionCloseMovesFurtherRequestsToANewConnection(t *testing.T) {
	release := make(chan struct{})
	s := newSide(t, func(w http.ResponseWriter, r *http.Request) {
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

func TestAPanickingHandlerEndsOnlyItsConnection(t *testing.T) {
	s := newSide(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/panic" {
			panic("no")
		}
	})
	if _, _, err := s.ask(t.Context(), "/panic", ""); err == nil {
		t.Error("a request was answered although its handler panicked")
	}
	s.want(t, "/", "", http.StatusOK, "")
}

func TestOnlyPOSTIsAccepted(t *testing.T) {
	s := newSide(t, func(http.ResponseWriter, *http.Request) { t.Error("the request was sent") })
	if answer, err := s.Get(s.url); err == nil {
		answer.Body.Close()
		t.Error("a GET was answered")
	}
}

// silent is a server that answers no request. If lives is true, it still answers keepalive probes.
func silent(conn net.Conn, lives bool) {
	for {
		h, err := readHead(conn)
		if err != nil {
			return
		}
		payload, err := read(conn, nil, int(h.size))
		if err != nil {
			return
		}
		if len(payload) == 0 && lives && write(conn, head{call: h.call, status: http.StatusNoContent}, nil) != nil {
			return
		}
	}
}

func TestRequestsFailWhenTheServerGivesNoSignOfLife(t *testing.T) {
	for name, lives := range map[string]bool{"gone": false, "slow": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				transport := &Transport{Dial: func(context.Context, string) (net.Conn, error) {
					near, far := net.Pipe()
					go silent(far, lives)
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
				if lives && took != time.Minute || !lives && (took != 2*silence || !errors.Is(err, errSilent)) {
					t.Errorf("the request failed after %s: %v", took, err)
				}
				transport.CloseIdleConnections()
			})
		})
	}
}
