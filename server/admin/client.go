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

	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/members"
	"github.com/mainstay-cluster/mainstay/server/trust"
	"github.com/mainstay-cluster/mainstay/socket"
)

// timeout bounds a request to the server on this machine.
const timeout = 30 * time.Second

// Client administers the server that runs on this machine with DataDir, over its admin socket.
type Client struct{ DataDir string }

// CreateToken returns a new token.
func (c Client) CreateToken(ctx context.Context, wanted join.Wanted) (token string, err error) {
	return token, c.call(ctx, http.MethodPost, "/tokens", wanted, &token)
}

// Tokens lists the tokens, the newest first.
func (c Client) Tokens(ctx context.Context) (list []join.Listed, err error) {
	return list, c.call(ctx, http.MethodGet, "/tokens", nil, &list)
}

// RevokeToken revokes a token. It reports false if there is no token with that id.
func (c Client) RevokeToken(ctx context.Context, id string) (known bool, err error) {
	return known, c.call(ctx, http.MethodDelete, "/tokens/"+url.PathEscape(id), nil, &known)
}

// Servers lists the servers as the one on this machine knows them.
func (c Client) Servers(ctx context.Context) (list []members.Member, err error) {
	return list, c.call(ctx, http.MethodGet, "/servers", nil, &list)
}

// RemoveServer removes a server from the cluster for good.
func (c Client) RemoveServer(ctx context.Context, name string) error {
	var done bool
	return c.call(ctx, http.MethodDelete, "/servers/"+url.PathEscape(name), nil, &done)
}

// TransferLeadership makes the named server the leader, or the server with the newest log if name is "". It reports
// false if that server is already the leader.
func (c Client) TransferLeadership(ctx context.Context, name string) (done bool, err error) {
	return done, c.call(ctx, http.MethodPost, "/transfer?to="+url.QueryEscape(name), nil, &done)
}

// Authority returns the status of the cluster's CA.
func (c Client) Authority(ctx context.Context) (status trust.Status, err error) {
	return status, c.call(ctx, http.MethodGet, "/ca", nil, &status)
}

// RotateAuthority creates a new CA, which signs from now on. The old CA stays trusted until FinishRotation.
func (c Client) RotateAuthority(ctx context.Context) (status trust.Status, err error) {
	return status, c.call(ctx, http.MethodPost, "/ca/rotate", nil, &status)
}

// FinishRotation stops trusting the old CA. It fails if a machine not listed in leaveBehind still depends on that CA.
func (c Client) FinishRotation(ctx context.Context, leaveBehind []string) (status trust.Status, err error) {
	return status, c.call(ctx, http.MethodPost, "/ca/finish", finishing{LeaveBehind: leaveBehind}, &status)
}

// call sends a request with a JSON body, and decodes the answer.
func (c Client) call(ctx context.Context, method, path string, body, answer any) error {
	late := fmt.Errorf("the server did not answer within %s", timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, late)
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
	if err := json.NewDecoder(stream).Decode(answer); err != nil {
		return fmt.Errorf("read the server's answer: %w", err)
	}
	return nil
}

// open sends a request and returns the body of the answer. The caller closes it.
func (c Client) open(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://admin"+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: c.dial, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, c.unreachable(err)
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		why, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10)) // a partial message is better than none
		return nil, errors.New(strings.TrimSpace(string(why)))
	}
	return resp.Body, nil
}

func (c Client) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return socket.Dial(ctx, filepath.Join(c.DataDir, socketFile))
}

// unreachable explains why the admin socket could not be used.
func (c Client) unreachable(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("no server runs here with the data directory %s: "+
			"run this on a server, or give its --data-dir", c.DataDir)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the server's admin socket in %s may be used by root and the server's own user only",
			c.DataDir)
	}
	return fmt.Errorf("reach the server: %w", err)
}
