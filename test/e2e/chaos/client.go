package chaos

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// requestTimeout is longer than a server stays paused, so that the server can still respond when it resumes. Such
// responses are the most likely to be stale.
const requestTimeout = 15 * time.Second

// client sends requests to any server, over connections that it shares with no other client.
type client struct {
	name    string
	cluster *cluster
	http    *http.Client
}

// newClient creates a client with the credentials from the first server's kubeconfig.
func (c *cluster) newClient(name string) *client {
	transport := &http.Transport{
		TLSClientConfig:   c.credentials.Clone(),
		ForceAttemptHTTP2: true,
		IdleConnTimeout:   time.Minute,
	}
	return &client{name: name, cluster: c, http: &http.Client{Transport: transport}}
}

// readCredentials returns the credentials from the kubeconfig that a server wrote.
func readCredentials(s *server) (*tls.Config, error) {
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(s.dataDir, "kubeconfig"))
	if err != nil {
		return nil, fmt.Errorf("read the kubeconfig of %s: %w", s.name, err)
	}
	return rest.TLSConfigFor(config)
}

// statusError is a response with a status other than 200.
type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string { return fmt.Sprintf("%d: %s", e.code, e.text) }

// do sends a request and returns the response, whatever its status. The caller must close the body.
func (cl *client) do(ctx context.Context, s *server, method, path, body string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+s.address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	return cl.http.Do(req)
}

// open sends a GET and returns the response's body, which the caller must close. Any status but 200 is a statusError.
func (cl *client) open(ctx context.Context, s *server, path string) (io.ReadCloser, error) {
	resp, err := cl.do(ctx, s, http.MethodGet, path, "")
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // part of the reason is better than none
		return nil, &statusError{resp.StatusCode, string(text)}
	}
	return resp.Body, nil
}

// get sends a GET and decodes the response.
func (cl *client) get(ctx context.Context, s *server, path string, out any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := cl.open(ctx, s, path)
	if err != nil {
		return err
	}
	defer body.Close()
	if err := json.NewDecoder(body).Decode(out); err != nil {
		return fmt.Errorf("decode the response of %s to %s: %w", s.name, path, err)
	}
	return nil
}
