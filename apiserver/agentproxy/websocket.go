package agentproxy

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"slices"
	"time"

	"golang.org/x/net/websocket"
)

// The protocols of a log over WebSocket. A client that requests no protocol gets binary messages.
const (
	binaryLogProtocol = "binary.k8s.io"
	base64LogProtocol = "base64.binary.k8s.io"
)

// logOverWebSocket upgrades the connection and sends a log in messages, until the log or the request ends. It calls
// onDisconnect when the client disconnects; onDisconnect must unblock any pending read of the log. w must be an
// http.Hijacker.
func logOverWebSocket(w http.ResponseWriter, r *http.Request, log io.Reader, onDisconnect func()) {
	send := func(conn *websocket.Conn) {
		defer conn.Close()
		defer context.AfterFunc(r.Context(), func() { _ = conn.SetDeadline(time.Now()) })()
		go func() { // ends when the connection is closed
			_, _ = io.Copy(io.Discard, conn)
			onDisconnect()
		}()
		conn.PayloadType = websocket.BinaryFrame
		var out io.Writer = conn
		if slices.Contains(conn.Config().Protocol, base64LogProtocol) {
			out = base64Writer{conn}
		}
		_, _ = io.Copy(out, log) // the protocol has no way to report an error
	}
	websocket.Server{Handshake: chooseLogProtocol, Handler: send}.ServeHTTP(w, r)
}

// chooseLogProtocol picks the first supported protocol that the client offers.
func chooseLogProtocol(config *websocket.Config, _ *http.Request) error {
	isKnown := func(p string) bool { return p == binaryLogProtocol || p == base64LogProtocol }
	i := slices.IndexFunc(config.Protocol, isKnown)
	switch {
	case i >= 0:
		config.Protocol = config.Protocol[i : i+1]
	case len(config.Protocol) > 0:
		return websocket.ErrBadWebSocketProtocol
	}
	return nil
}

// base64Writer sends each write as a text message.
type base64Writer struct{ conn *websocket.Conn }

func (b base64Writer) Write(p []byte) (int, error) {
	return len(p), websocket.Message.Send(b.conn, base64.StdEncoding.EncodeToString(p))
}
