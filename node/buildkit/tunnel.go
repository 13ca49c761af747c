package buildkit

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
)

// dialSession returns the connection on which BuildKit calls a session.
func (c *Client) dialSession(ctx context.Context, header http.Header) (net.Conn, error) {
	if c.dial != nil {
		return c.dial(ctx, "/session", header)
	}
	ctx, cancel := context.WithCancel(ctx)
	local, remote := net.Pipe()
	frames, send := io.Pipe()
	t := &tunnel{Conn: local, cancel: cancel}
	t.running.Go(func() {
		_, err := io.Copy(&uploadWriter{to: send}, remote)
		send.CloseWithError(err)
	})
	t.running.Go(func() {
		defer remote.Close()
		defer frames.Close()
		// If the session ends early, the build fails with BuildKit's own error.
		_ = c.stream(ctx, "Session", header, frames, func(m fields) { _, _ = remote.Write(m.bytes(1)) })
	})
	return t, nil
}

// tunnel is a connection whose bytes travel as the messages of the call Session.
type tunnel struct {
	net.Conn
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Close ends the call, and waits for its goroutines.
func (t *tunnel) Close() error {
	defer t.running.Wait()
	t.cancel()
	return t.Conn.Close()
}
