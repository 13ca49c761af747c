package router

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/unixsock"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// runRouter runs the router with the given number in dir, as a process would, until the test ends or stop is called. If
// listener is not nil, the router uses it for its port.
func runRouter(t *testing.T, dir string, number int, listener net.Listener) (c *Client, stop func()) {
	t.Helper()
	r := New(Config{
		Dir:       dir,
		Number:    number,
		Address:   netip.MustParseAddr("127.0.0.1"),
		AccessLog: io.Discard,
		Log:       slog.New(slog.DiscardHandler),
	})
	r.handoverTimeout = testTimeout
	if listener != nil {
		r.listeners.inherited[portOf(listener)] = listener
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var g errgroup.Group
	g.Go(func() error { return r.run(ctx) })
	stop = func() {
		cancel()
		if err := g.Wait(); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(stop)
	c = NewClient(dir, number)
	c.http.Timeout = testTimeout
	t.Cleanup(c.Close)
	waitForStatus(t, c, "it responds", func(Status) bool { return true })
	waitForHandoverSocket(t, dir, number)
	return c, stop
}

// waitForHandoverSocket waits until a router accepts successors, which may be later than it responds to the agent.
func waitForHandoverSocket(t *testing.T, dir string, number int) {
	t.Helper()
	for limit := time.Now().Add(testTimeout); ; time.Sleep(5 * time.Millisecond) {
		conn, err := unixsock.Dial(t.Context(), socketPath(dir, number, handoverSuffix))
		if err == nil {
			conn.Close() // the router treats this as a failed handover, and keeps serving
			return
		}
		if time.Now().After(limit) {
			t.Fatalf("router %d: %v", number, err)
		}
	}
}

// waitForStatus waits until a router's status is as wanted.
func waitForStatus(t *testing.T, c *Client, what string, wanted func(Status) bool) {
	t.Helper()
	for limit := time.Now().Add(testTimeout); ; time.Sleep(5 * time.Millisecond) {
		state, err := c.Status(t.Context())
		if err == nil && wanted(state) {
			return
		}
		if time.Now().After(limit) {
			t.Fatalf("router %d: timed out: %s: %+v, %v", c.Number, what, state, err)
		}
	}
}

func TestHandoverLosesNoRequests(t *testing.T) {
	dir := t.TempDir()
	listener := testport.Listen(t)
	s := &testRouter{t: t, port: portOf(listener), address: listener.Addr().String()}
	old, _ := runRouter(t, dir, 1, listener)
	if _, err := old.Update(t.Context(), withLongConnectTimeout(&Update{
		Hosts: []ingress.Host{s.host("a", prefixRule("web", "/")), s.host("ws", prefixRule("echo", "/"))},
		Services: []Service{
			serviceAt("web", startTextBackend(t, "ok")),
			serviceAt("echo", startBackend(t, echoWebSocket)),
		},
	})); err != nil {
		t.Fatal(err)
	}
	ws := s.openSocket("ws")
	ws.echo(t, "before")

	var done atomic.Int64
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	clients, ctx := errgroup.WithContext(ctx)
	for range 8 {
		clients.Go(func() error {
			client := &http.Client{Transport: &http.Transport{}}
			defer client.CloseIdleConnections()
			for ctx.Err() == nil {
				resp, err := client.Do(s.request("POST", "a/", "x")) // Go's client never retries this method
				if err != nil {
					return err
				}
				_, err = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
				if err != nil || resp.StatusCode != 200 {
					return fmt.Errorf("status %d, %w", resp.StatusCode, err)
				}
				done.Add(1)
			}
			return nil
		})
	}
	next := old
	open := int64(1) // the WebSocket
	for number := 2; number <= 6; number++ {
		before := next
		next, _ = runRouter(t, dir, number, nil)
		waitForStatus(t, before, "it has drained", func(s Status) bool { return s.Draining && s.Connections == open })
		open = 0
		for more := done.Load() + 100; done.Load() < more && ctx.Err() == nil; {
			time.Sleep(time.Millisecond)
		}
	}
	cancel()
	if err := clients.Wait(); err != nil {
		t.Errorf("after %d requests: %v", done.Load(), err)
	}
	ws.echo(t, "after")
	ws.Close()
	waitForStatus(t, old, "it has no connection", func(s Status) bool { return s.Connections == 0 })
}

// The engine restarts a crashed router, even if another one has taken over.
func TestReplacedRouterDrainsAfterRestart(t *testing.T) {
	dir := t.TempDir()
	runRouter(t, dir, 2, nil)
	old, _ := runRouter(t, dir, 1, nil)
	waitForStatus(t, old, "it drains", func(s Status) bool { return s.Draining })
}

func TestUnchangedStateIsNotWrittenAgain(t *testing.T) {
	s := newTestRouter(t)
	backend := startTextBackend(t, "ok")
	var u Update
	for i := range 50 {
		name := fmt.Sprint("web", i)
		u.Hosts = append(u.Hosts, s.host(name, prefixRule(name, "/")))
		u.Services = append(u.Services, serviceAt(name, backend))
	}
	saveAfter := func(u *Update) os.FileInfo {
		s.Apply(u)
		if err := s.save(); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(filepath.Join(s.Dir, stateFile))
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	if !os.SameFile(saveAfter(&u), saveAfter(&Update{})) {
		t.Error("an empty update has replaced the file")
	}
}

func TestRouterRestoresStateWithoutAgent(t *testing.T) {
	s := newTestRouter(t)
	users := ingress.Secret{Namespace: "default", Name: "users"}
	locked := prefixRule("web", "/locked")
	locked.Limits.BasicAuth = &ingress.BasicAuth{Users: users}
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("a", locked, prefixRule("web", "/"))},
		Services: []Service{serviceAt("web", startTextBackend(t, "ok"))},
		Secrets:  []Secret{{Secret: users, Data: map[string][]byte{"auth": []byte("ali:{SHA}" + shaOfSesame)}}},
	})
	if err := s.save(); err != nil {
		t.Fatal(err)
	}
	kept, err := os.ReadFile(filepath.Join(s.Dir, stateFile))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(kept), "auth\"") || bytes.Contains(kept, []byte(shaOfSesame)) {
		t.Errorf("a Secret is on the disk: %s", kept)
	}
	again := newTestRouter(t)
	again.Dir = s.Dir
	kept = bytes.ReplaceAll(kept, fmt.Append(nil, s.port), fmt.Append(nil, again.port))
	if err := os.WriteFile(filepath.Join(s.Dir, stateFile), kept, 0o600); err != nil {
		t.Fatal(err)
	}
	again.restore()
	if got := again.get("a/").summary(); got != "200 ok" {
		t.Errorf("got %q", got)
	}
	req := again.request("GET", "a/locked", "")
	req.SetBasicAuth("ali", "open sesame")
	if got := again.do(req).summary(); got != "401 Unauthorized" {
		t.Errorf("without the passwords: got %q", got)
	}
}
