package router

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// deadAfter is how long a removed endpoint may go without acknowledging packets before its connections end. The
// acknowledgements come from its kernel, so a slow program is not cut off. The default timeout is about 15 minutes.
const deadAfter = 5 * time.Second

// connections are the open connections to one endpoint. Safe for concurrent use.
type connections struct {
	mu   sync.Mutex
	open map[*net.TCPConn]struct{} // guarded by mu
}

// connectKey is the context key for a rule's connect timeout.
type connectKey struct{}

func (c *connections) dial(ctx context.Context, network, address string) (net.Conn, error) {
	limit := connectTimeout
	if own, ok := ctx.Value(connectKey{}).(time.Duration); ok {
		limit = own
	}
	conn, err := (&net.Dialer{Timeout: limit}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	tcp := conn.(*net.TCPConn)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*net.TCPConn]struct{}{}
	}
	c.open[tcp] = struct{}{}
	return &connection{TCPConn: tcp, owner: c}, nil
}

// endIfDead makes the kernel probe each open connection, and end it if the other machine is silent for deadAfter.
func (c *connections) endIfDead() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conn := range c.open {
		// After an error, the connection just keeps the kernel's own limits.
		_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second})
		if raw, err := conn.SyscallConn(); err == nil {
			_ = setUserTimeout(raw, deadAfter)
		}
	}
}

// connection removes itself from its owner when it is closed.
type connection struct {
	*net.TCPConn
	owner *connections
}

func (c *connection) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c.TCPConn)
	c.owner.mu.Unlock()
	return c.TCPConn.Close()
}

// setUserTimeout makes the kernel end a connection whose peer accepts no data for the given time.
func setUserTimeout(c syscall.RawConn, limit time.Duration) error {
	var set error
	err := c.Control(func(fd uintptr) {
		set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
	return errors.Join(err, set)
}
