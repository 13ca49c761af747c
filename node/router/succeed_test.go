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

	"github.com/mainstay-cluster/mainstay/ingress"
)

// running runs the router with the given number in dir, as a process would, until the test ends or stop is called. If
// listener is not nil, the router uses it for its port.
func running(t *testing.T, dir string, number int, listener net.Listener) (c *Client, stop func()) {
	t.Helper()
	r := New(Config{
		Dir:     dir,
		Number:  number,
		Address: netip.MustParseAddr("127.0.0.1"),
		Access:  io.Discard,
		Log:     slog.New(slog.DiscardHandler),
	})
	if listener != nil {
		r.ports.inherited[portOf(listener)] = listener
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
	t.Cleanup(c.Close)
	awaitState(t, c, "it answers", func(Status) bool { return true })
	return c, stop
}

// awaitState waits until a router's status is as wanted.
func awaitState(t *testing.T, c *Client, what string, wanted func(Status) bool) {
	t.Helper()
	for limit := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		state, err := c.Status(t.Context())
		if err == nil && wanted(state) {
			return
		}
		if time.Now().After(limit) {
			t.Fatalf("router %d: not in time: %s: %+v, %v", c.Number, what, state, err)
		}
	}
}

func TestASuccessorTakesOverWithoutLosingARequest(t *testing.T) {
	dir := t.TempDir()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &stage{t: t, port: portOf(listener), at: listener.Addr().String()}
	old, _ := running(t, dir, 1, listener)
	if _, err := old.Update(t.Context(), &Update{
		Hosts:    []ingress.Host{s.host("a", to("web", "/")), s.host("ws", to("echo", "/"))},
		Services: []Service{serviceAt("web", says(t, "ok")), serviceAt("echo", serves(t, echoes))},
	}); err != nil {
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
		next, _ = running(t, dir, number, nil)
		awaitState(t, before, "it has answered", func(s Status) bool { return s.Leaving && s.Open == open })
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
	awaitState(t, old, "it has no connection", func(s Status) bool { return s.Open == 0 })
}

// The engine restarts a crashed router, even if another one has taken over.
func TestARouterThatWasReplacedStaysAway(t *testing.T) {
	dir := t.TempDir()
	running(t, dir, 2, nil)
	old, _ := running(t, dir, 1, nil)
	awaitState(t, old, "it leaves", func(s Status) bool { return s.Leaving })
}

func TestARouterServesAfterARestartWithoutTheAgent(t *testing.T) {
	s := newStage(t)
	users := ingress.Secret{Namespace: "default", Name: "users"}
	locked := to("web", "/locked")
	locked.Limits.BasicAuth = &ingress.BasicAuth{Users: users}
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("a", locked, to("web", "/"))},
		Services: []Service{serviceAt("web", says(t, "ok"))},
		Secrets:  []Secret{{Secret: users, Data: map[string][]byte{"auth": []byte("ali:{SHA}" + shaOfSesame)}}},
	})
	if err := s.save(); err != nil {
		t.Fatal(err)
	}
	kept, err := os.ReadFile(filepath.Join(s.Dir, keptFile))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(kept), "auth\"") || bytes.Contains(kept, []byte(shaOfSesame)) {
		t.Errorf("a Secret is on the disk: %s", kept)
	}
	again := newStage(t)
	again.Dir = s.Dir
	kept = bytes.ReplaceAll(kept, fmt.Append(nil, s.port), fmt.Append(nil, again.port))
	if err := os.WriteFile(filepath.Join(s.Dir, keptFile), kept, 0o600); err != nil {
		t.Fatal(err)
	}
	again.restore()
	if got := again.get("a/").short(); got != "200 ok" {
		t.Errorf("got %q", got)
	}
	req := again.request("GET", "a/locked", "")
	req.SetBasicAuth("ali", "open sesame")
	if got := again.do(req).short(); got != "401 Unauthorized" {
		t.Errorf("without the passwords: got %q", got)
	}
}
