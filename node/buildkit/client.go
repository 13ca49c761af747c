// Package buildkit talks to the BuildKit inside a Docker Engine. It encodes the few gRPC calls that a build needs by
// itself, because BuildKit's own client links gRPC's library, which server/imports_test.go rules out. The field numbers
// are those of BuildKit's control.proto, auth.proto, secrets.proto and upload.proto. Start at Client.Solve.
package buildkit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Dial upgrades a request for a path of the engine's API to HTTP/2 without TLS, and returns the connection.
type Dial func(ctx context.Context, path string, header http.Header) (net.Conn, error)

// Client calls BuildKit. It is safe for concurrent use. Close it after use.
type Client struct {
	dial      Dial // nil if the engine serves gRPC on its socket
	transport *http.Transport
}

// Connect opens a connection on which the engine serves gRPC.
type Connect func(ctx context.Context) (net.Conn, error)

// NewClient returns a client that connects when it is first used.
func NewClient(connect Connect) *Client {
	return &Client{transport: &http.Transport{
		Protocols:       unencryptedHTTP2(),
		MaxConnsPerHost: 1,
		DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return connect(ctx) },
	}}
}

// NewLegacyClient is like NewClient, for an engine that serves gRPC only at its endpoints /grpc and /session.
func NewLegacyClient(dial Dial) *Client {
	c := NewClient(func(ctx context.Context) (net.Conn, error) { return dial(ctx, "/grpc", nil) })
	c.dial = dial
	return c
}

// Responds reports whether BuildKit can be called.
func (c *Client) Responds(ctx context.Context) bool {
	return c.call(ctx, "ListWorkers", nil, func(fields) {}) == nil
}

func unencryptedHTTP2() *http.Protocols {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return protocols
}

// Close closes the connection.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// Error is BuildKit's response to a call that has failed.
type Error struct {
	Message string
	Line    int    // in the Dockerfile; 0 if it is unknown
	Step    string // the name of the step that has failed, if any

	code string
}

func (e *Error) Error() string { return e.Message }

// gRPC's status codes.
const (
	codeOK            = "0"
	codeCanceled      = "1"
	codeUnknown       = "2"
	codeNotFound      = "5"
	codeUnimplemented = "12"
	codeUnavailable   = "14"
)

// call calls a method of BuildKit's service Control, and passes each message of the response to receive.
func (c *Client) call(ctx context.Context, method string, request message, receive func(fields)) error {
	return c.stream(ctx, method, nil, bytes.NewReader(frame(request)), receive)
}

// stream is like call, for a request with metadata and any number of messages.
func (c *Client) stream(
	ctx context.Context, method string, metadata http.Header, frames io.Reader, receive func(fields),
) error {
	address := "http://buildkit/moby.buildkit.v1.Control/" + method
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, frames)
	if err != nil {
		return err
	}
	req.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	maps.Copy(req.Header, metadata)
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("call BuildKit: %w", err)
	}
	defer resp.Body.Close()
	for {
		switch response, err := readFrame(resp.Body); {
		case errors.Is(err, io.EOF):
			return statusOf(resp)
		case err != nil:
			return fmt.Errorf("read BuildKit's response: %w", err)
		default:
			receive(response)
		}
	}
}

// statusOf returns the error in a response that has been read. The status is among the headers if there is no body.
func statusOf(resp *http.Response) error {
	get := func(name string) string { return cmp.Or(resp.Trailer.Get(name), resp.Header.Get(name)) }
	code, text := get("Grpc-Status"), get("Grpc-Message")
	if plain, err := url.PathUnescape(text); err == nil {
		text = plain
	}
	switch code {
	case codeOK:
		return nil
	case "":
		return fmt.Errorf("BuildKit's response (%s) has no gRPC status", resp.Status)
	case codeCanceled, codeUnavailable:
		return errors.New("BuildKit has stopped: " + text)
	}
	return &Error{Message: text, Line: sourceLine(get("Grpc-Status-Details-Bin")), code: code}
}

// sourceLine returns the line that an encoded google.rpc.Status points to, or 0.
func sourceLine(encoded string) int {
	const detailsField, typeField, valueField = 3, 1, 2
	status, _ := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=")) // the line is optional
	for _, detail := range decode(status).messages(detailsField) {
		var source struct {
			Ranges []struct{ Start struct{ Line int } }
		}
		isSource := strings.HasSuffix(detail.text(typeField), "errdefs.Source+json")
		if isSource && json.Unmarshal(detail.bytes(valueField), &source) == nil && len(source.Ranges) > 0 {
			return source.Ranges[0].Start.Line
		}
	}
	return 0
}
