package cli

import (
	"bytes"
	"io"
	"net/http"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/streaming/pkg/httpstream"
)

// forwardSession is the dialer and the connection of a port-forward. It keeps the errors that client-go only logs, or
// turns into text.
type forwardSession struct {
	httpstream.Connection // nil until Dial has succeeded
	dialer                httpstream.Dialer
	refusal               error                  // of Dial
	complaint             atomic.Pointer[string] // why the agent could not forward a connection
}

// Dial implements httpstream.Dialer.
func (s *forwardSession) Dial(protocols ...string) (_ httpstream.Connection, protocol string, _ error) {
	s.Connection, protocol, s.refusal = s.dialer.Dial(protocols...)
	return s, protocol, s.refusal
}

// CreateStream implements httpstream.Connection.
func (s *forwardSession) CreateStream(headers http.Header) (httpstream.Stream, error) {
	stream, err := s.Connection.CreateStream(headers)
	if err != nil || headers.Get(corev1.StreamType) != corev1.StreamTypeError {
		return stream, err
	}
	return &complaintStream{Stream: stream, session: s}, nil
}

// complaintStream is the stream on which the agent reports the failure of one connection.
type complaintStream struct {
	httpstream.Stream
	session *forwardSession
	text    bytes.Buffer
}

func (c *complaintStream) Read(p []byte) (int, error) {
	n, err := io.TeeReader(c.Stream, &c.text).Read(p)
	if n > 0 {
		c.session.complaint.Store(new(c.text.String()))
	}
	return n, err
}
