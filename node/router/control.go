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

	"github.com/mainstay-cluster/mainstay/internal/unixsock"
)

// Suffixes of the sockets in Config.Dir. Each name starts with the router's number.
const (
	controlSuffix  = ".sock"    // the agent connects here
	handoverSuffix = ".succeed" // the next router connects here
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
	listener, err := unixsock.Listen(path)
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
	mux.HandleFunc("POST /update", r.handleUpdate)
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, r.Status()) })
	mux.HandleFunc("POST /traffic", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, r.traffic.take()) })
	mux.HandleFunc("GET /responses", r.handleResponses)
	mux.HandleFunc("POST /await-requests/{address}", r.handleAwaitRequests)
	mux.Handle("GET /metrics", r.metrics.handler())
	server := &http.Server{Handler: mux, ReadHeaderTimeout: clientHeaderTimeout}
	defer server.Close()
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the agent: %w", err)
	}
	return nil
}

func (r *Router) handleUpdate(w http.ResponseWriter, in *http.Request) {
	var u Update
	if err := json.NewDecoder(in.Body).Decode(&u); err != nil {
		http.Error(w, "cannot decode the update", http.StatusBadRequest) // err may quote Secrets
		return
	}
	writeJSON(w, r.Apply(&u))
}

func writeJSON(w http.ResponseWriter, response any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // an agent that has disconnected will retry
}

// controlTimeout bounds a request to a router. The router may have to load thousands of hosts on a busy node.
const controlTimeout = 30 * time.Second

// Client is the agent's side of a router.
type Client struct {
	Number int
	http   *http.Client
}

// NewClient returns a client for the router with the given number.
func NewClient(dir string, number int) *Client {
	path := socketPath(dir, number, controlSuffix)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return unixsock.Dial(ctx, path) }
	return &Client{Number: number, http: &http.Client{
		Timeout:   controlTimeout,
		Transport: &http.Transport{DialContext: dial},
	}}
}

// ListNumbers returns the numbers of the routers that have a socket in dir, sorted. Some of these routers may have
// exited.
func ListNumbers(dir string) ([]int, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var numbers []int
	for _, entry := range entries {
		text, isSocket := strings.CutSuffix(entry.Name(), controlSuffix)
		if number, err := strconv.Atoi(text); isSocket && err == nil {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// RemoveSockets removes the sockets of a router that has exited. Only a router that was killed leaves them behind.
func RemoveSockets(dir string, number int) {
	for _, suffix := range []string{controlSuffix, handoverSuffix} {
		_ = os.Remove(socketPath(dir, number, suffix)) // a later call tries again
	}
}

// Update sends an update. When it returns, the router sends no more requests to removed endpoints.
func (c *Client) Update(ctx context.Context, u *Update) (Status, error) {
	body, err := json.Marshal(u)
	if err != nil {
		return Status{}, fmt.Errorf("encode an update: %w", err)
	}
	return requestJSON[Status](ctx, c, http.MethodPost, "/update", body)
}

// Status returns the router's status.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return requestJSON[Status](ctx, c, http.MethodGet, "/status", nil)
}

// requestJSON sends a request and decodes the response.
func requestJSON[T any](ctx context.Context, c *Client, method, path string, body []byte) (result T, err error) {
	response, err := c.request(ctx, method, path, body)
	if err != nil {
		return result, err
	}
	defer response.Close()
	if err := json.NewDecoder(response).Decode(&result); err != nil {
		return *new(T), fmt.Errorf("decode the router's response: %w", err)
	}
	return result, nil
}

// Metrics returns the router's metrics in the text format. The caller must close the reader.
func (c *Client) Metrics(ctx context.Context) (io.ReadCloser, error) {
	return c.request(ctx, http.MethodGet, "/metrics", nil)
}

func (c *Client) request(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://router"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := c.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("call the HTTP router: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		message, _ := io.ReadAll(io.LimitReader(response.Body, 4<<10)) // a partial message is better than none
		return nil, fmt.Errorf("call the HTTP router: %s: %s", response.Status, strings.TrimSpace(string(message)))
	}
	return response.Body, nil
}

// Close closes idle connections to the router.
func (c *Client) Close() { c.http.CloseIdleConnections() }
