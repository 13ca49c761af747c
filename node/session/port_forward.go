package session

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"

	"golang.org/x/net/websocket"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/cri-streaming/pkg/streaming/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
	"k8s.io/streaming/pkg/httpstream/wsstream"
)

// maxConnections limits the connections that one session forwards at the same time.
const maxConnections = 256

// forwarder connects the streams of one session to ports of a Pod.
type forwarder struct {
	rt      Runtime
	session context.Context // the library passes a context that never ends
	slots   chan struct{}
}

// servePortForward serves a port-forward session.
func (m *Manager) servePortForward(w http.ResponseWriter, req request) error {
	tunneled := wsstream.IsWebSocketRequestWithTunnelingProtocol(req.Request)
	options, err := portforward.NewV4Options(req.Request)
	if err != nil && !tunneled {
		return apierrors.NewBadRequest(err.Error())
	}
	serve := func(w http.ResponseWriter, r *http.Request) {
		f := &forwarder{rt: m.rt, session: r.Context(), slots: make(chan struct{}, maxConnections)}
		portforward.ServePortForward(w, r, f, req.pod.Name, string(req.pod.UID), options,
			idleTimeout, streamsTimeout, portforward.SupportedProtocols)
	}
	if tunneled {
		serve = unwrapWebSocket(serve)
	}
	upgrade(w, req.Request, serve)
	return nil
}

// PortForward implements portforward.PortForwarder. It returns when the Pod closes the connection, or the session ends.
func (f *forwarder) PortForward(_ context.Context, _, uid string, port int32, stream io.ReadWriteCloser) error {
	select {
	case f.slots <- struct{}{}:
		defer func() { <-f.slots }()
	default:
		return fmt.Errorf("the session has reached its limit of %d forwarded connections", maxConnections)
	}
	conn, err := f.rt.DialPod(f.session, types.UID(uid), uint16(port))
	if errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("nothing listens on port %d in the Pod, at 127.0.0.1 or ::1", port)
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(f.session, func() { _ = conn.Close() })()
	defer startHeartbeat(stream)()
	go func() { // ends when the client closes the stream
		if _, err := io.Copy(conn, stream); err != nil {
			_, _ = io.Copy(io.Discard, stream) // unread data would hold up the session's other streams
		}
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite() // it fails only if the connection is closed
		}
	}()
	// An error would make kubectl end the whole session, although only one of its connections has broken.
	_, _ = io.Copy(stream, conn)
	return nil
}

// tunnelProtocol is the protocol that kubectl tries first: SPDY tunneled through a WebSocket.
const tunnelProtocol = "SPDY/3.1+" + portforward.ProtocolV1Name

// unwrapWebSocket accepts a WebSocket and passes it to serve as if it were a request for SPDY.
func unwrapWebSocket(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		inner := r.Clone(r.Context())
		inner.Header = http.Header{
			httpstream.HeaderConnection:      {httpstream.HeaderUpgrade},
			httpstream.HeaderUpgrade:         {spdy.HeaderSpdy31},
			httpstream.HeaderProtocolVersion: {portforward.ProtocolV1Name},
		}
		websocket.Server{
			Handshake: func(config *websocket.Config, _ *http.Request) error {
				config.Protocol = []string{tunnelProtocol}
				return nil
			},
			Handler: func(conn *websocket.Conn) {
				conn.PayloadType = websocket.BinaryFrame
				serve(tunnel{conn}, inner)
			},
		}.ServeHTTP(w, r)
	}
}

// tunnel is a ResponseWriter that drops the response, and hands out a WebSocket when it is hijacked.
type tunnel struct{ conn net.Conn }

func (tunnel) Header() http.Header         { return http.Header{} }
func (tunnel) WriteHeader(int)             {}
func (tunnel) Write(p []byte) (int, error) { return len(p), nil }

// Hijack implements http.Hijacker.
func (t tunnel) Hijack() (net.Conn, *bufio.ReadWriter, error) { return t.conn, buffered(t.conn), nil }
