package session

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// idleTimeout ends a connection without any traffic. It is the kubelet's value.
	idleTimeout = 4 * time.Hour
	// streamsTimeout is how long a client may take to open its streams after the upgrade.
	streamsTimeout = 30 * time.Second
	// heartbeatInterval is the time between two empty writes to a client. While a process does not read its input, the
	// connection is not read either, so only a failed write shows that the client has disconnected.
	heartbeatInterval = 5 * time.Second
	// lingerTimeout is how long a finished session waits for the server to close the connection. Closing a connection
	// with unread input sends a TCP reset, and the end of the output could be lost.
	lingerTimeout = 30 * time.Second
)

// upgrader is a ResponseWriter that watches its connection after it is hijacked. The streaming libraries do not report
// that a client has disconnected.
type upgrader struct {
	http.ResponseWriter
	request      context.Context // when it ends, the connection is closed immediately
	onDisconnect context.CancelFunc
	conn         *watchedConn // nil until Hijack is called
}

// upgrade calls serve with a request whose context ends with the connection. It closes the connection afterwards.
func upgrade(w http.ResponseWriter, r *http.Request, serve func(http.ResponseWriter, *http.Request)) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	u := &upgrader{ResponseWriter: w, request: r.Context(), onDisconnect: cancel}
	serve(u, r.WithContext(ctx))
	if u.conn != nil {
		_ = u.conn.Close()
		_, _ = io.Copy(io.Discard, u.conn.Conn) // see lingerTimeout
		_ = u.conn.Conn.Close()
	}
}

// Hijack implements http.Hijacker.
func (u *upgrader) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(u.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	context.AfterFunc(u.request, func() { _ = conn.Close() })
	early, _ := buffers.Peek(buffers.Reader.Buffered()) // buffered bytes can always be read
	u.conn = &watchedConn{Conn: conn, in: io.MultiReader(bytes.NewReader(early), conn), onDisconnect: u.onDisconnect}
	return u.conn, buffered(u.conn), nil
}

func buffered(conn net.Conn) *bufio.ReadWriter {
	return bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn))
}

// watchedConn calls onDisconnect when it fails or is closed.
type watchedConn struct {
	net.Conn
	in           io.Reader
	onDisconnect context.CancelFunc
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	if err != nil {
		c.onDisconnect()
	}
	return n, err
}

func (c *watchedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		c.onDisconnect()
	}
	return n, err
}

// Close closes only the write side. upgrade closes the whole connection.
func (c *watchedConn) Close() error {
	c.onDisconnect()
	half, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok {
		return c.Conn.Close()
	}
	_ = c.Conn.SetDeadline(time.Now().Add(lingerTimeout)) // if the connection is closed, CloseWrite fails too
	return half.CloseWrite()
}

// startHeartbeat sends an empty message on a stream every heartbeatInterval, until stop is called.
func startHeartbeat(stream io.Writer) (stop func()) {
	return wakeup.Every(context.Background(), heartbeatInterval, func() {
		_, _ = stream.Write([]byte{}) // watchedConn notices a failure
	})
}
