package admin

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
	"net/url"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/unixsock"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/trust"
)

// timeout bounds a request to the server on this host.
const timeout = 30 * time.Second

// Client administers the server that runs on this host with DataDir, over its admin socket.
type Client struct{ DataDir string }

// CreateToken returns a new token.
func (c Client) CreateToken(ctx context.Context, request join.TokenRequest) (token string, err error) {
	return token, c.call(ctx, http.MethodPost, "/tokens", request, &token)
}

// Tokens lists the tokens, the newest first.
func (c Client) Tokens(ctx context.Context) (list []join.TokenInfo, err error) {
	return list, c.call(ctx, http.MethodGet, "/tokens", nil, &list)
}

// RevokeToken revokes a token. It reports false if there is no token with that id.
func (c Client) RevokeToken(ctx context.Context, id string) (found bool, err error) {
	return found, c.call(ctx, http.MethodDelete, "/tokens/"+url.PathEscape(id), nil, &found)
}

// Binary describes the binary that new nodes can download from the server on this host.
func (c Client) Binary(ctx context.Context) (binary join.Binary, err error) {
	return binary, c.call(ctx, http.MethodGet, "/binary", nil, &binary)
}

// Servers lists the servers as seen by the server on this host.
func (c Client) Servers(ctx context.Context) (list []quorum.Member, err error) {
	return list, c.call(ctx, http.MethodGet, "/servers", nil, &list)
}

// RemoveServer removes a server from the cluster permanently.
func (c Client) RemoveServer(ctx context.Context, name string) error {
	var done bool
	return c.call(ctx, http.MethodDelete, "/servers/"+url.PathEscape(name), nil, &done)
}

// TransferLeadership makes the named server the leader, or the server with the newest log if name is "". It reports
// false if that server is already the leader.
func (c Client) TransferLeadership(ctx context.Context, name string) (done bool, err error) {
	return done, c.call(ctx, http.MethodPost, "/transfer?to="+url.QueryEscape(name), nil, &done)
}

// CAStatus returns the status of the cluster's CA.
func (c Client) CAStatus(ctx context.Context) (status trust.Status, err error) {
	return status, c.call(ctx, http.MethodGet, "/ca", nil, &status)
}

// RotateCA creates a new CA, which signs from now on. The old CA stays trusted until FinishRotation.
func (c Client) RotateCA(ctx context.Context) (status trust.Status, err error) {
	return status, c.call(ctx, http.MethodPost, "/ca/rotate", nil, &status)
}

// FinishRotation stops trusting the old CA. It fails if a host not listed in exclude still depends on that CA.
func (c Client) FinishRotation(ctx context.Context, exclude []string) (status trust.Status, err error) {
	return status, c.call(ctx, http.MethodPost, "/ca/finish", finishRotationRequest{Exclude: exclude}, &status)
}

// call sends a request with a JSON body, and decodes the response.
func (c Client) call(ctx context.Context, method, path string, body, response any) error {
	errTimeout := fmt.Errorf("the server did not respond within %s", timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	raw, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("encode the request: %w", err)
	}
	stream, err := c.open(ctx, method, path, raw)
	if err != nil {
		return err
	}
	defer stream.Close()
	if err := json.NewDecoder(stream).Decode(response); err != nil {
		return fmt.Errorf("read the server's response: %w", err)
	}
	return nil
}

// open sends a request and returns the body of the response. The caller closes it.
func (c Client) open(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://admin"+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create the request: %w", err)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: c.dial, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, c.explainDialError(err)
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		message, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10)) // a partial message is better than none
		return nil, errors.New(strings.TrimSpace(string(message)))
	}
	return resp.Body, nil
}

func (c Client) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return unixsock.Dial(ctx, filepath.Join(c.DataDir, socketFile))
}

// explainDialError explains why the admin socket could not be used.
func (c Client) explainDialError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("no server is running here with the data directory %s: run this command on a server, "+
			"or pass its --data-dir", c.DataDir)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("permission denied: only root and the server's user may use the admin socket in %s",
			c.DataDir)
	}
	return fmt.Errorf("connect to the server: %w", err)
}
