package api

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"golang.org/x/net/websocket"
)

// hijacker makes the connection of a wrapped ResponseWriter available to code that expects an http.Hijacker.
type hijacker struct{ http.ResponseWriter }

// Hijack implements http.Hijacker. It marks the answer as begun, so that no error is written to it later.
func (h hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, fmt.Errorf("upgrade the connection: %w", err)
	}
	for w := h.ResponseWriter; ; {
		if out, ok := w.(*response); ok {
			out.code = http.StatusSwitchingProtocols
		}
		wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			return conn, buffers, nil
		}
		w = wrapper.Unwrap()
	}
}

// The protocols of a log over WebSocket. A client that names none gets binary messages.
const (
	binaryLog = "binary.k8s.io"
	base64Log = "base64.binary.k8s.io"
)

// logOverWebSocket upgrades the connection and sends a log in messages, until the log or the request ends. It calls
// gone when the client has left, which must make a read of the log return.
func logOverWebSocket(w http.ResponseWriter, r *http.Request, log io.Reader, gone func()) {
	send := func(conn *websocket.Conn) {
		defer conn.Close()
		defer context.AfterFunc(r.Context(), func() { _ = conn.SetDeadline(time.Now()) })()
		go func() { // ends when the connection is closed
			_, _ = io.Copy(io.Discard, conn)
			gone()
		}()
		conn.PayloadType = websocket.BinaryFrame
		var out io.Writer = conn
		if slices.Contains(conn.Config().Protocol, base64Log) {
			out = base64Messages{conn}
		}
		_, _ = io.Copy(out, log) // the protocol has no way to report an error
	}
	websocket.Server{Handshake: chooseLogProtocol, Handler: send}.ServeHTTP(hijacker{w}, r)
}

// chooseLogProtocol picks the first of the client's protocols that is known.
func chooseLogProtocol(config *websocket.Config, _ *http.Request) error {
	i := slices.IndexFunc(config.Protocol, func(p string) bool { return p == binaryLog || p == base64Log })
	switch {
	case i >= 0:
		config.Protocol = config.Protocol[i : i+1]
	case len(config.Protocol) > 0:
		return websocket.ErrBadWebSocketProtocol
	}
	return nil
}

// base64Messages sends each write as a text message.
type base64Messages struct{ conn *websocket.Conn }

func (b base64Messages) Write(p []byte) (int, error) {
	return len(p), websocket.Message.Send(b.conn, base64.StdEncoding.EncodeToString(p))
}
