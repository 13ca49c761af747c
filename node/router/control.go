package router

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/socket"
)

// Suffixes of the sockets in Config.Dir. Each name starts with the router's number.
const (
	controlSuffix  = ".sock"    // the agent connects here
	takeOverSuffix = ".succeed" // the succeeding router connects here
)

func socketPath(dir string, number int, suffix string) string {
	return filepath.Join(dir, strconv.Itoa(number)+suffix)
}

// listenUnix listens on one of the router's sockets. It first removes any socket that an earlier run with the same
// number left behind.
func (r *Router) listenUnix(suffix string) (*net.UnixListener, func(), error) {
	path := socketPath(r.Dir, r.Number, suffix)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	listener, err := socket.Listen(path)
	return listener, func() { _ = os.Remove(path) }, err
}

// serveControl serves the agent until ctx ends.
func (r *Router) serveControl(ctx context.Context) error {
	listener, remove, err := r.listenUnix(controlSuffix)
	if err != nil {
		return fmt.Errorf("listen for the agent: %w", err)
	}
	defer remove()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /update", r.update)
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, r.Status()) })
	mux.Handle("GET /metrics", r.metrics.handler())
	web := &http.Server{Handler: mux, ReadHeaderTimeout: headerTime}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := web.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve the agent: %w", err)
		}
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		return web.Close()
	})
	return g.Wait()
}

func (r *Router) update(w http.ResponseWriter, in *http.Request) {
	var u Update
	if err := json.NewDecoder(in.Body).Decode(&u); err != nil {
		http.Error(w, "the update cannot be read", http.StatusBadRequest) // err may quote Secrets
		return
	}
	writeJSON(w, r.Apply(&u))
}

func writeJSON(w http.ResponseWriter, answer any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // an agent that has disconnected will retry
}

// clientTime bounds a request to a router. The router may have to load thousands of hosts on a busy machine.
const clientTime = 30 * time.Second

// Client is the agent's side of a router.
type Client struct {
	Number int
	http   *http.Client
}

// NewClient returns a client for the router with the given number.
func NewClient(dir string, number int) *Client {
	path := socketPath(dir, number, controlSuffix)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return socket.Dial(ctx, path) }
	return &Client{Number: number, http: &http.Client{
		Timeout:   clientTime,
		Transport: &http.Transport{DialContext: dial},
	}}
}

// Numbers returns the numbers of the routers that have a socket in dir, sorted. Some of these routers may have exited.
func Numbers(dir string) ([]int, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var numbers []int
	for _, entry := range entries {
		text, is := strings.CutSuffix(entry.Name(), controlSuffix)
		if number, err := strconv.Atoi(text); is && err == nil {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// Forget removes the sockets of a router that has exited. Only a router that was killed leaves them behind.
func Forget(dir string, number int) {
	for _, suffix := range []string{controlSuffix, takeOverSuffix} {
		_ = os.Remove(socketPath(dir, number, suffix)) // a later call tries again
	}
}

// Update sends an update. When it returns, the router sends no more requests to removed endpoints.
func (c *Client) Update(ctx context.Context, u *Update) (Status, error) {
	body, err := json.Marshal(u)
	if err != nil {
		return Status{}, fmt.Errorf("encode an update: %w", err)
	}
	return c.ask(ctx, http.MethodPost, "/update", body)
}

// Status asks for the router's state.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return c.ask(ctx, http.MethodGet, "/status", nil)
}

func (c *Client) ask(ctx context.Context, method, path string, body []byte) (s Status, err error) {
	answer, err := c.open(ctx, method, path, body)
	if err != nil {
		return s, err
	}
	defer answer.Close()
	if err := json.NewDecoder(answer).Decode(&s); err != nil {
		return s, fmt.Errorf("read the router's answer: %w", err)
	}
	return s, nil
}

// Metrics returns the router's metrics in the text format. The caller must close the reader.
func (c *Client) Metrics(ctx context.Context) (io.ReadCloser, error) {
	return c.open(ctx, http.MethodGet, "/metrics", nil)
}

func (c *Client) open(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://router"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	answer, err := c.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("ask the HTTP router: %w", err)
	}
	if answer.StatusCode != http.StatusOK {
		defer answer.Body.Close()
		why, _ := io.ReadAll(io.LimitReader(answer.Body, 4<<10)) // a partial message is better than none
		return nil, fmt.Errorf("ask the HTTP router: %s: %s", answer.Status, strings.TrimSpace(string(why)))
	}
	return answer.Body, nil
}

// Close ends connections to the router.
func (c *Client) Close() { c.http.CloseIdleConnections() }
